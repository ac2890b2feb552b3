package cli

import (
	"fmt"
	"time"

	urfave "github.com/urfave/cli/v2"

	"leasehold/cli/internal/hold"
	"leasehold/client"
	"leasehold/lease"
	"leasehold/timeline"
)

type holdFlags struct {
	*access
	holder    string
	ttl, wait millis
	lasting   millis // 0: for ever
	register  string // of the counter, "" if it is to count nothing
	work      millis
	unfenced  bool
}

func (p *program) holdCommand() *urfave.Command {
	f := &holdFlags{access: newAccess(), ttl: defaultTTL, work: 300}
	return &urfave.Command{
		Name:      "hold",
		Category:  labs,
		Usage:     "hold a lease, and tell what the holder believes",
		UsageText: "leasehold hold [--ttl 10s] [--wait 1m] [--holder HOLDER] [--for 30s] [--count REGISTER [--work 300ms] [--unfenced]] NAME",
		Description: "Acquires the lease, renews it, and prints a line whenever the holder learns something. It believes that it holds the\n" +
			"lease from the line \"held\" to the line \"lost\" or \"released\". Stop it (kill -STOP) for longer than its TTL, and wake it\n" +
			"(kill -CONT), to see a holder that is wrong.\n" +
			"With --count it works, as many programs do: it reads a number, works for a while, writes the number plus one, and\n" +
			"begins again. It looks at its lease before each round and never within one: a round that has come to its work always\n" +
			"ends with a write. The write brings its token and names the lease; with --unfenced neither. Of a write it tells the\n" +
			"index at which it landed, and when it was sent: one that was under way as the holder was stopped is told of late.\n" +
			"With --json one object a line: \"at\" is the wall time, as in the events of the log, and \"clock_ms\" can be compared\n" +
			"between processes of one machine. leasehold timeline draws these lines.\n" +
			"Exits 0 after --for, 128+n after signal n, 123 if the lease is lost, 75 if it is not to be had.",
		Flags: append([]urfave.Flag{
			holderFlag(&f.holder),
			ttlFlag(&f.ttl),
			waitFlag(&f.wait),
			&urfave.GenericFlag{Name: "for", Value: &f.lasting, DefaultText: "until it is stopped", Usage: "give the lease back after `DURATION`"},
			&urfave.StringFlag{Name: "count", Destination: &f.register, Usage: "count in `REGISTER` while the lease is held"},
			&urfave.GenericFlag{Name: "work", Value: &f.work, Usage: "work for `DURATION` between reading and writing"},
			&urfave.BoolFlag{Name: "unfenced", Destination: &f.unfenced, Usage: "write without the token, so that nothing is checked"},
		}, f.flags()...),
		Action: func(c *urfave.Context) error { return p.hold(c, f) },
	}
}

// check returns the name of the lease.
func (f *holdFlags) check(c *urfave.Context) (name string, err error) {
	if name, err = oneName(c); err != nil {
		return "", err
	}
	if !c.IsSet("holder") {
		f.holder = client.NewHolder()
	}
	if err := acceptable(c, lease.CheckHolder(f.holder)); err != nil {
		return "", err
	}
	if !c.IsSet("count") {
		for _, flag := range []string{"work", "unfenced"} {
			if c.IsSet(flag) {
				return "", usagef(c, "--%s needs --count", flag)
			}
		}
		return name, nil
	}
	if err := lease.CheckName(f.register); err != nil {
		return "", usagef(c, "--count: %v", err)
	}
	return name, nil
}

func (p *program) hold(c *urfave.Context, f *holdFlags) error {
	name, err := f.check(c)
	if err != nil {
		return err
	}
	cl, err := p.holderClient(c, f.access, f.holder)
	if err != nil {
		return err
	}
	defer cl.Close()
	p.exitOnClosedPipe()
	l, err := cl.Acquire(c.Context, name, client.AcquireOptions{TTL: f.ttl.duration(), Wait: f.wait.duration()})
	if err != nil {
		return err
	}
	return markStopped(c.Context, hold.Run(c.Context, cl.API(), l, hold.Config{
		Duration: f.lasting.duration(), Register: f.register, Work: f.work.duration(), Unfenced: f.unfenced,
		Report: func(l timeline.Line) error { return p.printHoldLine(f, l) },
	}))
}

func (p *program) printHoldLine(f *holdFlags, l timeline.Line) error {
	if f.json {
		return p.printJSON(l)
	}
	at, _ := time.Parse(time.RFC3339, l.At)
	_, err := fmt.Fprintf(p.stdout, "%s  %s\n", at.Local().Format("15:04:05.000"), printable(l.Sentence()))
	return err
}
