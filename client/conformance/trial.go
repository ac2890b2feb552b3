package conformance

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"slices"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
	"leasehold/internal/machine"
	"leasehold/internal/story"
)

const (
	// patience is how long a trial waits for something that should happen within a few seconds.
	patience = 20 * time.Second
	// startTimeout is how long a process may take to start. The command of a driver may compile it.
	startTimeout = time.Minute
)

// slack returns the least time that a correct client has to spare before it commits a violation.
func slack(v Violation) time.Duration {
	if v == Hangs || v == KeepsRunning {
		return patience / 2 // a call may use the other half for its retries
	}
	return shortTTL / 2
}

// trial is one run of a scenario. As in package testing, the scenario runs on a goroutine of its
// own, which failf and abortf end.
type trial struct {
	ctx     context.Context
	config  Config
	dir     string
	story   *story.Story
	cluster *cluster
	drivers []*driver
	attempt int // number of inconclusive trials of this scenario before this trial

	cleanups []func()
	missed   string // see missf
	result   Result
}

// runTrial runs a scenario, and returns after all its processes have ended.
func runTrial(ctx context.Context, config Config, s Scenario, attempt int, period machine.Period) Result {
	t := &trial{ctx: ctx, config: config, attempt: attempt, story: story.New(), result: Result{Scenario: s}}
	done := make(chan struct{})
	go func() {
		defer close(done)
		var err error
		t.dir, err = os.MkdirTemp("", "leasehold-conformance-")
		t.must(err, "create a temporary directory")
		t.onCleanup(func() { os.RemoveAll(t.dir) })
		if s.OneNode {
			t.cluster = t.startCluster(threeNodes[:1], client.Config{})
		} else if !s.startsCluster {
			t.cluster = t.startCluster(threeNodes, client.Config{})
		}
		t.story = story.New()
		s.run(t)
	}()
	<-done
	t.result = t.result.settle(period.Stalled(slack(t.result.Violation)), t.missed)
	t.result.Timeline, t.result.Took = t.story.Timeline(), t.story.Elapsed()
	if len(t.drivers) > 0 {
		t.drivers[0].collect(&t.result.Evidence)
	}
	for _, cleanup := range slices.Backward(t.cleanups) {
		cleanup()
	}
	lines := 12
	if t.result.Violation == Crashed {
		lines = 30 // the cause of a panic comes before its stack trace
	}
	for _, d := range t.drivers {
		for _, line := range d.process.Output(lines) {
			t.result.Stderr = append(t.result.Stderr, story.OneLine(line))
		}
	}
	return t.result
}

var threeNodes = []string{"n1", "n2", "n3"}

func (t *trial) onCleanup(f func()) { t.cleanups = append(t.cleanups, f) }

// failf ends the trial because the client has broken a rule. The message is for the client's author.
func (t *trial) failf(format string, args ...any) {
	t.result.Failure = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

// violatef is failf for a failure that has a class.
func (t *trial) violatef(v Violation, format string, args ...any) {
	t.result.Violation = v
	t.failf(format, args...)
}

// skip ends the trial because the driver lacks an optional feature.
func (t *trial) skip(reason string) {
	t.result.Skipped = reason
	runtime.Goexit()
}

// missf records that the trial came too late to see a mistake, so that it cannot pass. The trial
// continues, because it may still prove another mistake.
func (t *trial) missf(format string, args ...any) {
	t.missed = fmt.Sprintf(format, args...)
	t.story.Notef("suite", "%s", t.missed)
}

// focus names the lease that the next checks concern.
func (t *trial) focus(name string) {
	if name != "" {
		t.result.Evidence.Lease = name
	}
}

// abortf ends the trial because the suite itself cannot continue.
func (t *trial) abortf(format string, args ...any) {
	t.result.err = fmt.Errorf(format, args...)
	runtime.Goexit()
}

func (t *trial) must(err error, action string) {
	if err != nil {
		t.abortf("%s: %w", action, err)
	}
}

func (t *trial) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-t.ctx.Done():
		t.abortf("%w", context.Cause(t.ctx))
	}
}

// linger gives the client time to send a request that it must not send. It sleeps in short steps, so
// that a stall of the machine does not use up that time.
func (t *trial) linger(d time.Duration) {
	const step = 100 * time.Millisecond
	for range d / step {
		t.sleep(step)
	}
}

// poll waits until a condition holds, and reports whether it did within the timeout.
func (t *trial) poll(timeout time.Duration, condition func() bool) bool {
	pause := time.Millisecond
	for end := time.Now().Add(timeout); !condition(); pause = min(2*pause, 25*time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
		t.sleep(pause)
	}
	return true
}

// lease returns the true state of a lease.
func (t *trial) lease(name string) wire.Lease {
	l, err := t.cluster.API.Lease(t.ctx, name, client.Linearizable)
	t.must(err, "read "+name)
	return l
}

func describeLease(l wire.Lease) string {
	if l.Token == 0 {
		return l.State
	}
	return fmt.Sprintf("held by %q with token %d", l.Holder, l.Token)
}

// events returns the events after the index since, for the names that begin with prefix.
func (t *trial) events(prefix string, since uint64) []wire.Event {
	ctx, cancel := context.WithTimeout(t.ctx, patience)
	defer cancel()
	until := t.lease("any").Index
	var all []wire.Event
	for e, err := range t.cluster.API.Watch(ctx, client.WatchOptions{Prefix: prefix, Since: &since, Until: &until}) {
		t.must(err, "read the events")
		all = append(all, e)
	}
	return all
}

// The rival is another holder, which the suite plays itself.
const rivalHolder = "bob"

// rivalHolds makes the rival the holder of a free lease.
func (t *trial) rivalHolds(name string) wire.Grant {
	return t.rivalAcquires(wire.AcquireRequest{Name: name})
}

// rivalWaits queues the rival for a lease, and returns as soon as the lease is granted to it.
func (t *trial) rivalWaits(name string) wire.Grant {
	return t.rivalAcquires(wire.AcquireRequest{Name: name, WaitMillis: patience.Milliseconds()})
}

func (t *trial) rivalAcquires(a wire.AcquireRequest) wire.Grant {
	a.Holder, a.TTLMillis = rivalHolder, time.Hour.Milliseconds()
	g, err := t.cluster.API.Acquire(t.ctx, a)
	if refusal, ok := err.(*client.Error); ok && refusal.Holder() != "" {
		t.violatef(BlocksRival, "A rival could not get %s, because the lease is still %s. The client uses a TTL that it was not given, or renews a lease that it should have given up.", a.Name, describeLease(*refusal.Lease))
	}
	t.must(err, "acquire "+a.Name+" as the rival")
	t.story.Notef("cluster", "grants %s to a rival, with token %d", a.Name, g.Token)
	t.record(Incident{Kind: RivalGranted, Lease: a.Name, Token: g.Token})
	return g
}

func (t *trial) rivalReleases(g wire.Grant) {
	t.story.Notef("suite", "the rival releases %s", g.Name)
	_, err := t.cluster.API.Release(t.ctx, wire.ReleaseRequest{Name: g.Name, Holder: g.Holder, Token: g.Token})
	t.must(err, "release "+g.Name+" as the rival")
}

const revokeReason = "revoked by the suite"

func (t *trial) revoke(name string, token uint64) {
	t.story.Notef("fault", "an operator revokes %s (token %d)", name, token)
	t.record(Incident{Kind: Revoked, Lease: name, Token: token})
	_, err := t.cluster.API.Revoke(t.ctx, wire.RevokeRequest{Name: name, Token: token, Reason: revokeReason})
	t.must(err, "revoke "+name)
}

// queue returns the waiters of a lease.
func (t *trial) queue(name string) []wire.Waiter {
	if q := t.lease(name).Queue; q != nil {
		return *q
	}
	return nil
}

// awaitQueue waits until a lease has n waiters, and returns the last of them.
func (t *trial) awaitQueue(name string, n int) wire.Waiter {
	var queue []wire.Waiter
	if !t.poll(patience, func() bool { queue = t.queue(name); return len(queue) == n }) {
		t.failf("The queue of %s should have %d waiters, but it has %d. Send wait_ms with the acquire instead of polling, so that waiters are served in order.", name, n, len(queue))
	}
	return queue[n-1]
}

// awaitFault waits until the rule of a network has interfered. missing says what the client has
// failed to send if that does not happen.
func (t *trial) awaitFault(n *network, missing string) {
	if !t.poll(patience, n.interfered) {
		t.violatef(NotSent, "The client sent no %s that a node could serve within %v.", missing, patience)
	}
}
