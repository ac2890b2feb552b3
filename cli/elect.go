package cli

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"syscall"

	urfave "github.com/urfave/cli/v2"

	"leasehold/client"
	"leasehold/internal/oserr"
	"leasehold/internal/plain"
	"leasehold/lease"
)

func (p *program) electCommand() *urfave.Command {
	f := newRunFlags()
	return &urfave.Command{
		Name:  "elect",
		Usage: "compete with other clients for a lease, and run a command whenever this client holds it",
		UsageText: "leasehold elect [--ttl DURATION] [--wait DURATION] [--holder HOLDER] [--value TEXT] [--slots N | --shared] NAME -- COMMAND [ARGUMENT…]\n" +
			"leasehold elect --observe NAME",
		Description: `Campaigns for the lease NAME, which means waiting in its queue, and then runs COMMAND while
holding the lease. If the lease is lost or COMMAND exits with 0, elect campaigns again. If no
server responds, elect keeps retrying, and prints a warning after --timeout.

With --observe, elect runs nothing. It prints the log index and the lease's holder, token and
value, and then a new line for every change. While slots of the lease are in use, it prints
"shared". To see the holder of a slot, observe that slot, such as NAME~2.

` + slotsHelp + `

` + supervisionHelp + `

If COMMAND exits with a code other than 0, elect exits with that code. It exits with 75 if
a server reports that the lease is still taken after --wait. If no server responds at that
time, elect campaigns again with a new wait. Codes 125 and above are the same as for exec.`,
		Flags: slices.Concat([]urfave.Flag{
			&urfave.BoolFlag{Name: "observe", Destination: &f.observe, Usage: "print the holder whenever it changes, and run no command"},
		}, f.slots.flags(), f.flags("no limit")),
		Action: func(c *urfave.Context) error { return p.elect(c, f) },
	}
}

func (p *program) elect(c *urfave.Context, f *runFlags) error {
	if f.observe {
		return p.observe(c, f)
	}
	name, command, err := p.runArguments(c, f)
	if err != nil {
		return err
	}
	acquire, err := f.options(c, name)
	if err != nil {
		return err
	}
	p.signals.Forward()
	p.signals.StandBy()
	cl, err := p.holderClient(c, f.access, f.holder)
	if err != nil {
		return err
	}
	options := client.ElectOptions{AcquireOptions: acquire, OnError: func(err error) {
		plain.Fprintf(p.stderr, "leasehold: %s; campaigning again\n", printable(err.Error()))
	}}
	defer p.warnIfUnavailable(c.Context, cl)()
	// ctx ends on a signal, or with the reason why no further campaign may start.
	ctx, end := context.WithCancelCause(c.Context)
	defer end(nil)
	var stopped error // the outcome of the command, which is returned if a signal stopped the election
	err = cl.Elect(ctx, name, options, func(_ context.Context, l *client.Lease) error {
		plain.Fprintf(p.stderr, "leasehold: leading %s with token %d\n", l.Name(), l.Token())
		result, err := p.runJob(l, command, f)
		switch {
		case err != nil:
			return err
		case !result.Gone: // a new run must not overlap with processes left from this run
			end(resultError(result, releaseIfGone(l, result)))
			return nil
		case result.Lost != nil:
			if l.Err() == nil { // the lease is about to be lost, so Elect reports nothing
				options.OnError(result.Lost)
			}
			return l.Err()
		}
		stopped = resultError(result, nil)
		if ctx.Err() != nil && stopped == nil {
			stopped = &exitStatus{code: exitDone}
		}
		return stopped
	})
	if stopped != nil && ctx.Err() != nil {
		err = stopped
	}
	_ = cl.Close()
	return runError(err)
}

// observe prints the holder and the value of a lease as they change.
func (p *program) observe(c *urfave.Context, f *runFlags) error {
	if c.IsSet("slots") || c.IsSet("shared") {
		return usagef(c, "--observe acquires no slot; to observe a slot, give its name, such as NAME~2")
	}
	name, err := oneNameOrSlot(c)
	if err == nil {
		base, _ := lease.SplitSlot(name)
		err = p.checkRun(c, f, base)
	}
	if err != nil {
		return err
	}
	cl, err := p.holderClient(c, f.access, f.holder)
	if err != nil {
		return err
	}
	defer cl.Close()
	p.exitOnClosedPipe()
	var last error // Observe ends by itself only after an error that a retry cannot fix
	for seen, err := range cl.Observe(c.Context, name) {
		if stopped := context.Cause(c.Context); stopped != nil {
			return &stoppedError{stopped}
		}
		if last = err; err != nil {
			if exitCode(err) == exitUsage || isKeyRefused(err) {
				break
			}
			plain.Fprintf(p.stderr, "leasehold: %s; retrying\n", printable(err.Error()))
			continue
		}
		if err := p.printUnlessStopped(c.Context, f, seen); oserr.Is(err, syscall.EPIPE) {
			return nil // the reader has gone, as head does
		} else if err != nil {
			return err
		}
	}
	return runError(last)
}

func isKeyRefused(err error) bool {
	problem, ok := errors.AsType[*client.Error](err)
	return ok && (problem.Status == http.StatusUnauthorized || problem.Status == http.StatusForbidden)
}

// holding is one line of the output of elect --observe --json.
type holding struct {
	Name      string `json:"name"`
	Holder    string `json:"holder"` // empty if the lease is not held
	Token     uint64 `json:"token"`
	Value     string `json:"value"`
	ClusterID string `json:"cluster_id"`
	Index     uint64 `json:"index"`
	Shared    bool   `json:"shared,omitempty"` // slots of the lease are in use
}

// printUnlessStopped is like printHolding, but a signal ends its wait for a stalled reader.
func (p *program) printUnlessStopped(ctx context.Context, f *runFlags, h client.Holding) error {
	var err error
	printed := make(chan struct{})
	go func() {
		defer close(printed)
		err = p.printHolding(f, h)
	}()
	awaitOutput(ctx, printed)
	select {
	case <-printed:
		return err
	default:
		return &stoppedError{context.Cause(ctx)}
	}
}

func (p *program) printHolding(f *runFlags, h client.Holding) error {
	if f.json {
		return p.printJSON(holding{h.Name, h.Holder, h.Token, h.Value, h.ClusterID, h.Index, h.Shared})
	}
	var err error
	switch {
	case h.Shared:
		_, err = plain.Fprintf(p.stdout, "%d  shared\n", h.Index)
	case h.Vacant():
		_, err = plain.Fprintf(p.stdout, "%d  nobody\n", h.Index)
	default:
		_, err = plain.Fprintf(p.stdout, "%d  %s  token %d  %s\n", h.Index, printable(h.Holder), h.Token, printable(h.Value))
	}
	return err
}
