package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	urfave "github.com/urfave/cli/v2"

	"leasehold/client"
	"leasehold/internal/interruption"
	"leasehold/internal/plain"
	proc "leasehold/internal/process"
	"leasehold/lease"
	"leasehold/supervise"
)

// runFlags are the flags of exec and elect, which run a command under a lease.
type runFlags struct {
	*access
	holder, value        string
	ttl, wait, lockDelay millis
	grace                millisOrZero
	slots                slotFlags
	observe              bool // elect only
}

func newRunFlags() *runFlags {
	return &runFlags{access: newAccess(), ttl: defaultTTL, grace: millisOrZero{millis(supervise.DefaultGrace.Milliseconds())}}
}

// flags returns the flags. withoutWait describes what the command does if --wait is not given.
func (f *runFlags) flags(withoutWait string) []urfave.Flag {
	return append([]urfave.Flag{
		holderFlag(&f.holder),
		ttlFlag(&f.ttl),
		waitFlag(&f.wait, withoutWait),
		valueFlag(&f.value),
		lockDelayFlag(&f.lockDelay),
		&urfave.GenericFlag{Name: "grace", Value: &f.grace, Usage: "after the command has exited, keep the lease for up to `DURATION` while its remaining processes finish"},
	}, f.access.flags()...)
}

func (f *runFlags) options(c *urfave.Context, name string) (client.AcquireOptions, error) {
	slots, err := f.slots.count(c, name)
	return client.AcquireOptions{TTL: f.ttl.duration(), Wait: f.wait.duration(), Value: f.value, LockDelay: f.lockDelay.duration(), Slots: slots}, err
}

// slotsHelp explains --slots for exec and elect.
const slotsHelp = `With --slots 3, up to three commands run at a time. LEASEHOLD_SLOT is then 1, 2 or 3, and
LEASEHOLD_NAME is the name of that slot, such as NAME~2. A command without --slots or --shared
runs alone, and its LEASEHOLD_SLOT is 0. A resource that readers and writers have in common
checks LEASEHOLD_GENERATION in place of the token.

` + slotCountHelp

// supervisionHelp is the part of the help that exec and elect share.
const supervisionHelp = `COMMAND runs as it would without leasehold, with LEASEHOLD_NAME, LEASEHOLD_TOKEN,
LEASEHOLD_HOLDER and LEASEHOLD_CLUSTER_ID added to its environment. A leasehold command in COMMAND
uses only that cluster, unless it has --server. A script without a #! line is run by /bin/sh.

A few details differ from a shell. An ignored HUP or INT stays ignored, but other signals that
the caller ignores or blocks can be reset. For example, systemd starts a service with PIPE
ignored, but a closed pipe still ends COMMAND. A closed standard stream becomes /dev/null. No
directory is searched if PATH is empty or unset, "link/.." in PATH does not follow the symbolic
link, and a file in PATH that is not executable counts as not found.

A signal that is sent only to leasehold is forwarded to COMMAND, and a second such SIGTERM or
SIGINT kills all of COMMAND's processes. A signal from the terminal, such as Ctrl-C, reaches
COMMAND directly and is not sent again. If a signal ends the wait for the lease just as the
lease is granted, leasehold tries for up to 2s to release that grant.

When COMMAND exits, leasehold keeps the lease until COMMAND's remaining processes have
finished. If that takes longer than --grace, they get SIGTERM, and SIGKILL 2s later, and
leasehold prints a message. SIGINT (Ctrl-C), SIGQUIT or SIGTERM ends the grace period early.
The job is then unfinished, so leasehold ends by that signal even if COMMAND exited with 0.
Another SIGINT or SIGTERM after that, even from the terminal, kills the remaining processes.

If the lease is lost or about to expire, COMMAND's processes get SIGTERM, and then SIGKILL
early enough to be gone before the lease expires. If leasehold itself is paused or killed, a
helper process kills COMMAND's processes. A revoked lease, however, can go to the next holder
while COMMAND is still running. Use --lock-delay to make the next holder wait.

With --lock-delay, the grant is left to expire after a loss, a crash of COMMAND, the kill that
a second SIGTERM or SIGINT causes, or the death of a helper process. The next holder then waits
for the rest of the TTL and for the delay. COMMAND has crashed if a signal other than HUP, INT,
TERM or PIPE has ended it, or if it exits with a shell's code for such a signal (128+n).

On Linux, "COMMAND's processes" means COMMAND and all its descendants, including daemons. On
macOS, it means the process group of COMMAND and most other descendants, and elsewhere only that
group. leasehold cannot stop work that another service starts for COMMAND (systemd-run, at,
docker). Only a resource that checks the fencing token can reject that work.`

func (p *program) execCommand() *urfave.Command {
	f := newRunFlags()
	return &urfave.Command{
		Name:      "exec",
		Usage:     "run a command while holding a lease",
		UsageText: "leasehold exec [--ttl DURATION] [--wait DURATION] [--holder HOLDER] [--value TEXT] [--slots N | --shared] NAME -- COMMAND [ARGUMENT…]",
		Description: `Acquires the lease NAME, runs COMMAND, and renews the lease until COMMAND has finished.

` + slotsHelp + `

` + supervisionHelp + `

Exits with the exit code of COMMAND, or:
  75        the lease was not acquired
  123       the lease was lost
  125       leasehold failed, for example because no server was reachable
            or the API key was rejected
  126, 127  COMMAND could not be started
  128+n     signal n ended COMMAND`,
		Flags:  append(f.slots.flags(), f.flags(noWait)...),
		Action: func(c *urfave.Context) error { return p.exec(c, f) },
	}
}

func (p *program) exec(c *urfave.Context, f *runFlags) error {
	name, command, err := p.runArguments(c, f)
	if err != nil {
		return err
	}
	options, err := f.options(c, name)
	if err != nil {
		return err
	}
	p.signals.Forward()
	cl, err := p.holderClient(c, f.access, f.holder)
	if err != nil {
		return err
	}
	if f.wait.duration() > 0 {
		defer p.warnIfUnavailable(c.Context, cl)()
	}
	l, err := cl.Acquire(c.Context, name, options)
	if err == nil {
		err = p.runOnce(l, command, f)
	}
	if err == nil {
		return cl.Close()
	}
	_ = cl.Close() // also releases a grant that an interrupted acquire may have received
	return runError(err)
}

// runJob runs a command under a lease. It reports any processes that had to be cut off, and a grant
// that the release will leave to expire.
func (p *program) runJob(l *client.Lease, command []string, f *runFlags) (supervise.Result, error) {
	result, err := supervise.Run(l, p.signals, command, f.grace.duration())
	if result.CutOff != "" {
		plain.Fprintf(p.stderr, "leasehold: %s\n", result.CutOff)
	}
	if f.lockDelay > 0 && result.Gone {
		p.reportInterruption(l)
	}
	return result, err
}

// reportInterruption says why a grant with a lock delay is left to expire, if that is the case.
func (p *program) reportInterruption(l *client.Lease) {
	if lost, ok := errors.AsType[*client.LostError](l.Err()); ok && errors.Is(lost.Cause, client.ErrLost) {
		return // a server has reported that the grant has already ended
	}
	if reason := interruption.FromContext(l.Context()).Reason(); reason != "" {
		plain.Fprintf(p.stderr, "leasehold: %s, so %s is not released; a grant that is left to expire gets its lock delay\n", reason, l.Name())
	}
}

// runOnce runs a command under a lease, and then releases the lease.
func (p *program) runOnce(l *client.Lease, command []string, f *runFlags) error {
	result, err := p.runJob(l, command, f)
	if err != nil {
		return err
	}
	if result.Lost == nil {
		return resultError(result, releaseIfGone(l, result))
	}
	// Report the loss first, because the release takes a while if no server responds.
	p.report(resultError(result, nil))
	_ = releaseIfGone(l, result)
	return &exitStatus{code: exitLost}
}

// releaseIfGone releases the lease of a command that has ended. If some of the command's processes are
// still running, it only stops renewing, so that the lease expires.
func releaseIfGone(l *client.Lease, result supervise.Result) error {
	if result.Gone {
		return l.Release()
	}
	l.Drop()
	return nil
}

// runError returns the error for exec or elect. An error that concerns neither the command nor the
// lease is a failure of leasehold, and gets exit code 125.
func runError(err error) error {
	if _, decided := errors.AsType[*exitStatus](err); !decided && exitCode(err) == exitError {
		return &exitStatus{code: exitUnavailable, cause: err}
	}
	return err
}

// runArguments returns the name of the lease and the command, after checking that the command
// exists.
func (p *program) runArguments(c *urfave.Context, f *runFlags) (name string, command []string, err error) {
	args := c.Args().Slice()
	switch {
	case len(args) == 0:
		return "", nil, usagef(c, "the NAME of a lease is missing")
	case len(args) == 1:
		return "", nil, usagef(c, "the command is missing; put it after --")
	case args[1] != "--":
		return "", nil, usagef(c, dashesMissing)
	case len(args) == 2, args[2] == "":
		return "", nil, usagef(c, "the command is missing after --")
	}
	name, command = args[0], args[2:]
	if err := p.checkRun(c, f, name); err != nil {
		return "", nil, err
	}
	if !proc.Supported {
		return "", nil, runError(fmt.Errorf("%s needs a Unix system to stop its command when the lease is lost. On Windows, run it in WSL", c.Command.Name))
	}
	// A mistyped command should fail before the wait for the lease.
	return name, command, supervise.CheckCommand(command[0])
}

// checkRun validates the lease name, holder and value, and generates a holder if none was given.
func (p *program) checkRun(c *urfave.Context, f *runFlags, name string) error {
	if !c.IsSet("holder") {
		f.holder = client.NewHolder()
	}
	return cmp.Or(asUsageError(c, lease.CheckName(name)), asUsageError(c, lease.CheckHolder(f.holder)), asUsageError(c, lease.CheckValue(f.value)))
}

// warnIfUnavailable prints a warning if no server can serve requests while the user waits for a
// lease. The wait itself continues. Calling end cancels the check.
func (p *program) warnIfUnavailable(ctx context.Context, cl *client.Client) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if _, err := cl.API().Cluster(ctx); errors.Is(err, client.ErrUnavailable) && ctx.Err() == nil {
			plain.Fprintf(p.stderr, "leasehold: %s; still trying\n", printable(err.Error()))
			p.hintServers(err)
		}
	}()
	return func() {
		cancel()
		<-ended
	}
}

// resultError combines the result of a command and the error from releasing its lease. It returns
// nil if both succeeded.
func resultError(r supervise.Result, release error) error {
	// asCommand makes leasehold exit with the same code or signal as the command.
	asCommand := func(why error) error { return &exitStatus{code: r.Code, signal: r.Signal, cause: why} }
	switch {
	case r.Lost != nil && !r.Gone:
		return &exitStatus{code: exitLost, cause: fmt.Errorf("%w; some of the command's processes could not be killed and are still running", r.Lost)}
	case r.Lost != nil:
		return &exitStatus{code: exitLost, cause: fmt.Errorf("%w; the command has ended", r.Lost)}
	case !r.Gone:
		return asCommand(errors.New("the command has ended, but some of its processes could not be killed and are still running, " +
			"so the lease was not released and will expire after its TTL"))
	case errors.Is(release, client.ErrLost) && r.Code == 0:
		return &exitStatus{code: exitLost, cause: fmt.Errorf("%w; the command had already ended", release)}
	case errors.Is(release, client.ErrLost):
		return asCommand(fmt.Errorf("the command has ended, but the release failed: %w", release))
	case release != nil:
		return asCommand(fmt.Errorf("the command has ended, but no server confirmed the release, so the lease may stay held until its TTL expires: %w", release))
	case r.Code != 0:
		return asCommand(nil)
	}
	return nil
}

// helperCommands returns the hidden commands that exec and elect start as helper processes.
func (p *program) helperCommands() []*urfave.Command {
	hidden := func(name string, run func(args []string) error) *urfave.Command {
		return &urfave.Command{Name: name, Usage: "internal helper process of exec and elect", Hidden: true, Action: func(c *urfave.Context) error {
			err := run(c.Args().Slice())
			if errors.Is(err, supervise.ErrNotByHand) {
				return &usageError{message: plain.Sprintf("%v", err)}
			}
			return err
		}}
	}
	return []*urfave.Command{
		hidden(supervise.MonitorCommand, func(args []string) error {
			guard, err := supervise.Monitor(p.signals, args)
			if err != nil || guard.Code == 0 {
				return err
			}
			return &exitStatus{code: guard.Code, signal: guard.Signal}
		}),
		hidden(supervise.GuardCommand, func(args []string) error { return supervise.Guard(p.signals, args) }),
	}
}
