package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	urfave "github.com/urfave/cli/v2"

	"leasehold/client"
	"leasehold/httpapi/wire"
	"leasehold/internal/plain"
	"leasehold/lease"
)

func (p *program) registerCommand() *urfave.Command {
	return &urfave.Command{
		Name:      "register",
		Usage:     "write or read a register, a value protected by fencing tokens",
		UsageText: "leasehold register put|get …",
		Description: `A register is a built-in example of a resource that fencing protects. It remembers the
highest token of any write, and rejects writes with a lower token. Registers cannot be
deleted.`,
		Subcommands: []*urfave.Command{p.registerPutCommand(), p.registerGetCommand()},
		Action:      p.noSubcommand,
	}
}

type registerPutFlags struct {
	*access
	token    token
	lease    string
	unfenced bool
}

func (p *program) registerPutCommand() *urfave.Command {
	f := &registerPutFlags{access: newAccess()}
	return &urfave.Command{
		Name:      "put",
		Usage:     "write a value to a register",
		UsageText: "leasehold register put [--token TOKEN [--lease LEASE] | --unfenced] NAME VALUE",
		Description: `With --token, the write is rejected if the register has seen a higher token. With --lease as
well, it is also rejected unless the token belongs to the current grant of that lease.
Once a register has accepted a token, it rejects a write that has neither --token nor
--unfenced. Exits with 1 if the write is rejected.

If VALUE is "-", the value is all of standard input, including a final newline. To pass a
value that begins with a dash, put "--" before it.`,
		Flags: append([]urfave.Flag{
			&urfave.GenericFlag{Name: "token", Value: &f.token, Usage: "the fencing `TOKEN` of the writer"},
			&urfave.StringFlag{Name: "lease", Destination: &f.lease, Usage: "require that the token belongs to the current grant of `LEASE`"},
			&urfave.BoolFlag{Name: "unfenced", Destination: &f.unfenced, Usage: "write without a token, even if the register has accepted a token"},
		}, f.flags()...),
		Action: func(c *urfave.Context) error { return p.registerPut(c, f) },
	}
}

func (p *program) registerPut(c *urfave.Context, f *registerPutFlags) error {
	if c.NArg() != 2 {
		return usagef(c, "expected a NAME and a VALUE, got %d arguments", c.NArg())
	}
	name, value := c.Args().Get(0), c.Args().Get(1)
	if err := asUsageError(c, lease.CheckName(name)); err != nil {
		return err
	}
	if f.unfenced && (c.IsSet("token") || c.IsSet("lease")) {
		return usagef(c, "--unfenced cannot be combined with --token or --lease")
	}
	if c.IsSet("lease") {
		if !c.IsSet("token") {
			return usagef(c, "--lease needs the --token of its grant")
		}
		if err := lease.CheckNameOrSlot(f.lease); err != nil {
			return usagef(c, "--lease: %v", err)
		}
	}
	if value == "-" {
		var err error
		if value, err = readValue(c.Context, p.stdin); err != nil {
			return err
		}
	}
	if err := asUsageError(c, lease.CheckValue(value)); err != nil {
		return err
	}
	send := func(cl *client.API) (wire.Write, error) {
		return cl.PutRegister(c.Context, name, wire.WriteRequest{Value: value, Token: uint64(f.token), Lease: f.lease, Unfenced: f.unfenced})
	}
	err := call(p, c, f.access, send, p.printWritten)
	if errors.Is(err, client.ErrUnknown) {
		return errors.Join(err, fmt.Errorf("to see whether the value was written, run: %s", p.suggest("register get", plain.Operand(name))))
	}
	return err
}

// readValue reads a value from standard input. It reads one byte more than the limit, so that the
// caller can detect a value that is too long.
func readValue(ctx context.Context, stdin io.Reader) (string, error) {
	value, err := interruptible(ctx, func() ([]byte, error) {
		return io.ReadAll(io.LimitReader(stdin, lease.MaxValueLen+1))
	})
	if err != nil && ctx.Err() == nil {
		err = fmt.Errorf("read standard input: %w", err)
	}
	return string(value), err
}

func (p *program) printWritten(w wire.Write) error {
	t := newTable(p.stdout)
	t.row("name", w.Name)
	t.row("verdict", w.Verdict)
	switch {
	case !w.Fenced:
		t.row("fenced", "no: the write had no token, so nothing was checked")
	case w.Lease != "":
		t.row("fenced", fmt.Sprintf("by token %d, which is live for %s", w.Token, w.Lease))
	default:
		t.row("fenced", fmt.Sprintf("by token %d", w.Token))
	}
	t.row("highest token", highest(w.HighestToken))
	t.row("writes", fmt.Sprintf("%d accepted, %d refused", w.Accepted, w.Refused))
	t.row("index", number(w.Index))
	return t.flush()
}

func highest(token uint64) string {
	if token == 0 {
		return "none seen yet"
	}
	return number(token)
}

func (p *program) registerGetCommand() *urfave.Command {
	f := &getFlags{access: newAccess()}
	return &urfave.Command{
		Name:        "get",
		Usage:       "show the value of a register and its latest writes",
		UsageText:   "leasehold register get [--stale] NAME",
		Description: `Shows the value and the last ` + number(lease.WritesKept) + ` writes, oldest first. Rejected writes are included.`,
		Flags:       append([]urfave.Flag{staleFlag(&f.stale)}, f.flags()...),
		Action:      func(c *urfave.Context) error { return p.registerGet(c, f) },
	}
}

func (p *program) registerGet(c *urfave.Context, f *getFlags) error {
	name, err := oneNameOf(c, "register", lease.CheckName)
	if err != nil {
		return err
	}
	send := func(cl *client.API) (wire.Register, error) { return cl.Register(c.Context, name, consistency(f.stale)) }
	return call(p, c, f.access, send, p.printRegister)
}

func (p *program) printRegister(reg wire.Register) error {
	t, now := newTable(p.stdout), time.Now()
	t.row("name", reg.Name)
	if reg.Accepted == 0 {
		t.row("value", "(never written)")
	} else {
		t.row("value", reg.Value)
	}
	t.row("highest token", highest(reg.HighestToken))
	t.row("writes", fmt.Sprintf("%d accepted, %d refused", reg.Accepted, reg.Refused))
	t.row("index", number(reg.Index))
	if reg.StaleRead != nil {
		t.row("stale", staleness(*reg.StaleRead))
	}
	if len(reg.Writes) == 0 {
		return t.flush()
	}
	t.gap()
	t.row("INDEX", "TOKEN", "LEASE", "VERDICT", "WHEN")
	for _, w := range reg.Writes {
		token := "none"
		if w.Token != 0 {
			token = number(w.Token)
		}
		t.row(number(w.Index), token, cmp.Or(w.Lease, "-"), w.Verdict, age(now, w.At))
	}
	return t.flush()
}
