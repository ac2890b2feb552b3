package cli

import (
	"time"

	urfave "github.com/urfave/cli/v2"

	"leasehold/cli/internal/hold"
	"leasehold/cli/internal/timeline"
	"leasehold/client"
	"leasehold/lease"
)

type holdFlags struct {
	*access
	holder    string
	ttl, wait millis
	duration  millis // 0 means no limit
	register  string // the register of the counter; empty means no counting
	work      millis
	unfenced  bool
}

func (p *program) holdCommand() *urfave.Command {
	f := &holdFlags{access: newAccess(), ttl: defaultTTL, work: 300}
	return &urfave.Command{
		Name:      "hold",
		Usage:     "hold a lease and print what the holder believes",
		UsageText: "leasehold hold [--ttl DURATION] [--wait DURATION] [--holder HOLDER] [--for DURATION] [--count REGISTER [--work DURATION] [--unfenced]] NAME",
		Description: `Acquires the lease, renews it, and prints a line whenever the holder learns something. The
holder believes that it holds the lease from the "held" line until the "lost" or "released"
line. To make a holder believe in a lease that has already expired, pause it (kill -STOP) for
longer than its TTL, and then resume it (kill -CONT).

With --count, the holder increments a counter in rounds: it reads a number from a register,
works for a while, and writes the number plus one. Like many real programs, it checks its
lease only between rounds, so a round that has started its work always ends with a write.
The write carries the fencing token and the lease name, so the register rejects it if the
grant has expired. With --unfenced, the register accepts every write.

Writes can be printed out of order: a holder that is paused just after it sends a write prints
that write only when it resumes. The log index on each line gives the true order. While its
output is blocked, hold keeps the lease, even after --for has passed.

With --json, each line is one object. "at" is the wall-clock time, as in the cluster's
events, and "clock_ms" can be compared between processes on one machine. "leasehold
timeline" draws these lines.

Exits with 0 when the time given by --for has passed, with 75 if the lease was not acquired,
with 123 if the lease was lost, and with 128+n after signal n.`,
		Flags: append([]urfave.Flag{
			holderFlag(&f.holder),
			ttlFlag(&f.ttl),
			waitFlag(&f.wait, noWait),
			&urfave.GenericFlag{Name: "for", Value: &f.duration, DefaultText: "hold until stopped", Usage: "release the lease after `DURATION`"},
			&urfave.StringFlag{Name: "count", Destination: &f.register, Usage: "increment a counter in `REGISTER` while holding the lease"},
			&urfave.GenericFlag{Name: "work", Value: &f.work, Usage: "with --count, work for `DURATION` between reading and writing the counter"},
			&urfave.BoolFlag{Name: "unfenced", Destination: &f.unfenced, Usage: "with --count, write without the fencing token, so that the register checks nothing"},
		}, f.flags()...),
		Action: func(c *urfave.Context) error { return p.hold(c, f) },
	}
}

// check validates the flags, and returns the name of the lease.
func (f *holdFlags) check(c *urfave.Context) (name string, err error) {
	if name, err = oneName(c); err != nil {
		return "", err
	}
	if !c.IsSet("holder") {
		f.holder = client.NewHolder()
	}
	if err := asUsageError(c, lease.CheckHolder(f.holder)); err != nil {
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
		Duration: f.duration.duration(), Register: f.register, Work: f.work.duration(), Unfenced: f.unfenced,
		Report: func(l timeline.Line) error { return p.printHoldLine(f, l) },
	}))
}

func (p *program) printHoldLine(f *holdFlags, l timeline.Line) error {
	if f.json {
		return p.printJSON(l)
	}
	at, _ := time.Parse(time.RFC3339, l.At)
	return p.printf("%s  %s\n", at.Local().Format("15:04:05.000"), printable(l.Sentence()))
}
