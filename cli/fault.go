package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	urfave "github.com/urfave/cli/v2"

	"leasehold/cli/internal/schedule"
	"leasehold/client"
	"leasehold/faults"
	"leasehold/httpapi/wire"
	"leasehold/internal/plain"
	"leasehold/internal/textfile"
)

func (p *program) faultCommand() *urfave.Command {
	f := &scheduleFlags{access: newAccess()}
	c := &urfave.Command{
		Name:      "fault",
		Usage:     "inject a fault into a node that was started with --lab",
		UsageText: "leasehold fault KIND --server HOST:PORT --for DURATION …\nleasehold fault list | heal [ID]\nleasehold fault --schedule FILE",
		Description: `A fault is injected into one node, and heals (ends) automatically after the time given by
--for. docs/use/faults.md describes each kind of fault.

With --schedule, the command injects a series of faults into the whole cluster. Each line of
the schedule is one fault, with a start time and a node.`,
		Flags: append([]urfave.Flag{
			&urfave.StringFlag{Name: "schedule", Destination: &f.file, Usage: "inject the faults listed in `FILE` (\"-\" for standard input)"},
		}, f.flags()...),
		Action: func(c *urfave.Context) error {
			if !c.IsSet("schedule") {
				return p.noSubcommand(c)
			}
			return p.playSchedule(c, f)
		},
	}
	for _, kind := range faults.NodeKinds() {
		c.Subcommands = append(c.Subcommands, p.faultKindCommand(kind))
	}
	c.Subcommands = append(c.Subcommands, p.faultListCommand(), p.faultHealCommand())
	return c
}

var faultUsage = map[faults.Kind]string{
	faults.Cut:          "block all traffic to or from other nodes or clients",
	faults.Jam:          "hold back data on existing connections; new connections work",
	faults.Delay:        "delay network traffic",
	faults.Loss:         "drop packets, which TCP then retransmits",
	faults.EntryLimit:   "send no log entry above an index; requires --lab-manual",
	faults.DropReply:    "process requests, but close their connections without a response",
	faults.SlowFsync:    "slow down every disk write",
	faults.DiskFull:     "simulate a full disk; the node stops at its next write",
	faults.ClockRate:    "make the lease clock, which measures TTLs, run too fast or too slowly",
	faults.ClockStall:   "stop the lease clock, as if the process were paused",
	faults.WallShift:    "set the wall clock forward or back",
	faults.LateExpiry:   "keep a leader's expiry timers running after it has lost leadership",
	faults.LateProposal: "delay expiries by repeatedly pausing the leader's goroutine that proposes them",
}

// faultFlags holds the fields of a fault and the node to inject it into.
type faultFlags struct {
	*access
	peers                   urfave.StringSlice
	direction               string
	duration, delay, jitter millis
	shift                   shift
	percent, count, index   int64
	path                    string
}

// flag returns the flag that sets a field of a fault.
func (f *faultFlags) flag(kind faults.Kind, field string) urfave.Flag {
	switch field {
	case "peers":
		return &urfave.StringSliceFlag{Name: "peers", Destination: &f.peers, DefaultText: "all other nodes", Usage: "affect only the links to these `NODES`; \"clients\" means all HTTP clients"}
	case "direction":
		return &urfave.StringFlag{Name: "direction", Destination: &f.direction, DefaultText: "both", Usage: "the `DIRECTION` of the affected traffic: out (sent by this node), in or both"}
	case "delay_ms":
		return &urfave.GenericFlag{Name: "delay", Value: &f.delay, Usage: "add a delay of `DURATION`"}
	case "jitter_ms":
		return &urfave.GenericFlag{Name: "jitter", Value: &f.jitter, Usage: "add a random delay of up to `DURATION`"}
	case "percent":
		usage := "drop `PERCENT` of the packets (1 to 100)"
		if kind == faults.ClockRate {
			usage = "run the clock at `PERCENT` of real time (50 to 200)"
		}
		return &urfave.Int64Flag{Name: "percent", Destination: &f.percent, DefaultText: "none; the flag is required", Usage: usage}
	case "count":
		return &urfave.Int64Flag{Name: "count", Destination: &f.count, DefaultText: "none; the flag is required", Usage: "drop `N` responses"}
	case "index":
		return &urfave.Int64Flag{Name: "index", Destination: &f.index, DefaultText: "none; the flag is required", Usage: "send entries only up to `INDEX`"}
	case "path":
		return &urfave.StringFlag{Name: "path", Destination: &f.path, DefaultText: "all write requests", Usage: "affect only requests to `PATH`, such as /v1/acquire"}
	default:
		return &urfave.GenericFlag{Name: "shift", Value: &f.shift, Usage: "shift the wall clock by `DURATION`, such as 1h or -30m"}
	}
}

func (f *faultFlags) fault(kind faults.Kind) faults.Fault {
	return faults.Fault{
		Kind: kind, Peers: f.peers.Value(), Direction: faults.Direction(f.direction), DurationMillis: int64(f.duration),
		DelayMillis: int64(f.delay), JitterMillis: int64(f.jitter), Percent: f.percent, Count: f.count, Path: f.path, ShiftMillis: int64(f.shift), Index: f.index,
	}
}

// shift is a duration that may be negative.
type shift int64

func (s *shift) Set(text string) error {
	d, err := time.ParseDuration(text)
	switch {
	case err != nil:
		return errors.New("must be a duration such as 1h, -30m or 1.5s")
	case d%time.Millisecond != 0:
		return errors.New("must be a whole number of milliseconds")
	}
	*s = shift(d.Milliseconds())
	return nil
}

func (s shift) String() string {
	if s == 0 {
		return ""
	}
	return (time.Duration(s) * time.Millisecond).String()
}

func (p *program) faultKindCommand(kind faults.Kind) *urfave.Command {
	f := &faultFlags{access: newAccess()}
	names, required := kind.Fields()
	c := &urfave.Command{
		Name:    string(kind),
		Aliases: aliases(kind),
		Usage:   faultUsage[kind],
		Flags:   []urfave.Flag{&urfave.GenericFlag{Name: "for", Value: &f.duration, Usage: "end the fault after `DURATION`, at most " + faults.DurationLimit.String()}},
	}
	usage := "leasehold fault " + string(kind) + " --server HOST:PORT --for DURATION"
	for i, name := range names {
		flag := f.flag(kind, name)
		c.Flags = append(c.Flags, flag)
		part := "--" + flag.Names()[0] + " …"
		if i >= required {
			part = "[" + part + "]"
		}
		usage += " " + part
	}
	c.UsageText = usage
	c.Flags = append(c.Flags, f.flags()...)
	c.Action = func(c *urfave.Context) error { return p.beginFault(c, f, kind, names[:required]) }
	return c
}

// aliases returns the name of a fault kind with dashes in place of underscores, if it has any.
func aliases(kind faults.Kind) []string {
	if dashed := strings.ReplaceAll(string(kind), "_", "-"); dashed != string(kind) {
		return []string{dashed}
	}
	return nil
}

func (p *program) beginFault(c *urfave.Context, f *faultFlags, kind faults.Kind, needs []string) error {
	if err := cmp.Or(noArguments(c), required(c, "for")); err != nil {
		return err
	}
	for _, field := range needs {
		if err := required(c, f.flag(kind, field).Names()[0]); err != nil {
			return err
		}
	}
	fault := f.fault(kind)
	if err := asUsageError(c, fault.Validate()); err != nil {
		return err
	}
	server, err := p.oneServer(c, f.access)
	if err != nil {
		return err
	}
	send := func(cl *client.API) (wire.Fault, error) {
		return cl.BeginFault(c.Context, server, wire.FaultRequest{Fault: fault})
	}
	return call(p, c, f.access, send, func(begun wire.Fault) error { return p.printf("%s: %s\n", begun.ID, begun.Fault) })
}

// oneServer returns the node that a fault applies to, or an error if several are named.
func (p *program) oneServer(c *urfave.Context, a *access) (string, error) {
	servers := p.addresses(a)
	if len(servers) != 1 {
		return "", usagef(c, "a fault applies to one node; select it with --server HOST:PORT")
	}
	return servers[0], nil
}

func (p *program) faultListCommand() *urfave.Command {
	a := newAccess()
	return &urfave.Command{
		Name:        "list",
		Usage:       "list the active faults of all nodes",
		UsageText:   "leasehold fault list [--server HOST:PORT,…]",
		Description: `Queries the given nodes and all members that they know. Exits with 0 if any node responds.`,
		Flags:       a.flags(),
		Action:      func(c *urfave.Context) error { return p.listFaults(c, a) },
	}
}

func (p *program) listFaults(c *urfave.Context, a *access) error {
	if err := noArguments(c); err != nil {
		return err
	}
	cl, err := p.client(c, a)
	if err != nil {
		return err
	}
	defer cl.Close()
	nodes := p.surveyNodes(c.Context, a, cl)
	responded := slices.DeleteFunc(slices.Clone(nodes), func(n node) bool { return n.err != nil })
	if a.json {
		lists := make([]wire.Faults, len(responded))
		for i, n := range responded {
			lists[i] = wire.Faults{Node: n.ID, Faults: append([]wire.Fault{}, n.status.Faults...)}
		}
		if err := printLines(p, lists); err != nil {
			return err
		}
	} else if err := p.printFaults(nodes); err != nil {
		return err
	}
	if len(responded) == 0 {
		return noResponseError(c.Context, nodes)
	}
	return nil
}

func (p *program) printFaults(nodes []node) error {
	t := newTable(p.stdout)
	t.row("NODE", "ID", "FAULT", "REMAINING")
	for _, n := range nodes {
		switch {
		case n.err != nil:
			t.row(cmp.Or(n.ID, "?"), "-", "unreachable: "+errorDetail(n.err), "-")
		case !n.status.Lab:
			t.row(n.ID, "-", "none (not started with --lab)", "-")
		case len(n.status.Faults) == 0:
			t.row(n.ID, "-", "none", "-")
		}
		for _, f := range n.status.Faults {
			t.row(n.ID, f.ID, f.Fault.String(), span(time.Duration(f.RemainingMillis)*time.Millisecond))
		}
	}
	return t.flush()
}

func (p *program) faultHealCommand() *urfave.Command {
	a := newAccess()
	return &urfave.Command{
		Name:      "heal",
		Usage:     "end faults early",
		UsageText: "leasehold fault heal [--server HOST:PORT,…] [ID]",
		Description: `Ends all faults of the given nodes, or of all nodes behind a gateway. With an ID, it ends only
that fault, and --server must name one node. The command cannot reach a node that is cut off
from clients; such a fault ends when its duration has elapsed.`,
		Flags:  a.flags(),
		Action: func(c *urfave.Context) error { return p.healFaults(c, a) },
	}
}

func (p *program) healFaults(c *urfave.Context, a *access) error {
	if c.NArg() > 1 {
		return usagef(c, "expected at most one fault ID, got %d arguments", c.NArg())
	}
	id, servers := c.Args().First(), p.addresses(a)
	if id != "" {
		if _, err := p.oneServer(c, a); err != nil {
			return err
		}
	}
	cl, err := p.client(c, a)
	if err != nil {
		return err
	}
	defer cl.Close()
	var failed []error
	for len(servers) > 0 {
		server := servers[0]
		servers = servers[1:]
		healed, err := cl.HealFault(c.Context, server, id)
		if err != nil {
			failed = append(failed, err)
			continue
		}
		if err := p.printHealed(a, healed); err != nil {
			return err
		}
		if id == "" { // a fault may have deposed the leader that a gateway gave it to
			servers = slices.Concat(peersBehindGateway(c.Context, cl, server, healed.Node), servers)
		}
	}
	return errors.Join(failed...)
}

// peersBehindGateway returns the servers for the peers of a node, or nil unless server is a gateway.
func peersBehindGateway(ctx context.Context, cl *client.API, server, node string) (peers []string) {
	prefix := strings.TrimSuffix(server, "/") + "/nodes/"
	status, _ := cl.Status(ctx, prefix+url.PathEscape(node)) // only a gateway has this path
	for _, peer := range status.Peers {
		peers = append(peers, prefix+url.PathEscape(peer.ID))
	}
	return peers
}

func (p *program) printHealed(a *access, healed wire.Faults) error {
	if a.json {
		return p.printJSON(healed)
	}
	if len(healed.Faults) == 0 {
		return p.printf("%s: nothing to heal\n", healed.Node)
	}
	for _, f := range healed.Faults {
		if _, err := plain.Fprintf(p.stdout, "%s: healed %s, %s\n", healed.Node, f.ID, f.Fault); err != nil {
			return err
		}
	}
	return nil
}

type scheduleFlags struct {
	*access
	file string
}

func (p *program) playSchedule(c *urfave.Context, f *scheduleFlags) error {
	if err := noArguments(c); err != nil {
		return err
	}
	steps, err := p.readSchedule(c, f.file)
	if err != nil {
		return err
	}
	for i, step := range steps {
		if step.Kind.OfProcess() {
			return usagef(c, "--schedule: step %d (%s on %s) needs control of the node's process; run this schedule with \"leasehold torture --schedule\"", i+1, step.Kind, step.Node)
		}
	}
	cl, err := p.client(c, f.access)
	if err != nil {
		return err
	}
	defer cl.Close()
	player := &schedule.Player{
		API: cl, Addresses: make(map[string]string),
		Leader: func(ctx context.Context) string { return latestLeader(p.surveyNodes(ctx, f.access, cl)) },
		Injected: func(step faults.Step, id string, fault wire.Fault) error {
			return p.printStep(f.access, step, id, fault)
		},
		Failed: func(err error) { plain.Fprintf(p.stderr, "%v\n", err) },
	}
	nodes := p.surveyNodes(c.Context, f.access, cl)
	for _, n := range nodes {
		if n.ID != "" {
			player.Addresses[n.ID] = n.Address
		}
	}
	if len(player.Addresses) == 0 {
		return noResponseError(c.Context, nodes)
	}
	return player.Run(c.Context, steps)
}

// readSchedule reads the file of --schedule.
func (p *program) readSchedule(c *urfave.Context, file string) (faults.Schedule, error) {
	steps, err := interruptible(c.Context, func() (faults.Schedule, error) {
		if file == "-" {
			return faults.ReadSchedule(textfile.NewReader(p.stdin))
		}
		f, err := os.Open(file)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		return faults.ReadSchedule(textfile.NewReader(f))
	})
	if err == nil && len(steps) == 0 {
		err = errors.New("the schedule has no steps")
	}
	if err != nil {
		err = asUsageError(c, fmt.Errorf("--schedule: %w", err))
	}
	return steps, err
}

func (p *program) printStep(a *access, step faults.Step, id string, begun wire.Fault) error {
	if a.json {
		return p.printJSON(struct {
			At   int64  `json:"at_ms"`
			Node string `json:"node"`
			wire.Fault
		}{step.AtMillis, id, begun})
	}
	return p.printf("%8v  %s: %s %s\n", step.At(), id, begun.ID, begun.Fault)
}
