package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"leasehold/examples/nodes"
)

// steady is the number of requests that the active copy must serve between two faults.
const steady = 100

// demonstrate starts a cluster if necessary, starts the copies, and injects the configured faults
// while clients send requests. It then stops everything that it started.
func (s demoSettings) demonstrate(ctx context.Context, out io.Writer) (r report, err error) {
	keep := func(closing func() error) { err = errors.Join(err, closing()) }
	if s.servers == "" {
		cluster, err := nodes.Start(3)
		if err != nil {
			return r, err
		}
		defer keep(cluster.Close)
		s.servers = strings.Join(cluster.Servers(), ",")
	}
	if s.data, err = os.MkdirTemp("", "leader-app-"); err != nil {
		return r, err
	}
	defer keep(func() error { return os.RemoveAll(s.data) })
	s.lease = "services/leader-app-" + time.Now().Format("20060102-150405.000") // a unique name for each run
	j, err := s.openJournal(ctx)
	if err != nil {
		return r, err
	}
	defer keep(j.close)
	fmt.Fprintf(out, "%d copies, %d clients, the TTL is %v\n", s.copies, s.clients, s.ttl)
	if r, err = s.perform(ctx, j, out); err != nil {
		return r, err
	}
	r.entries, err = j.entries(ctx)
	return r, err
}

// perform runs the copies and the clients, and injects the faults.
func (s demoSettings) perform(ctx context.Context, j *journal, out io.Writer) (r report, err error) {
	waitLimit := time.Duration(s.kills+s.pauses)*(5*s.ttl+10*time.Second) + 30*time.Second
	ctx, cancel := context.WithTimeoutCause(ctx, waitLimit, errors.New("the demonstration timed out"))
	c, err := startCopies(ctx, s, out)
	l := newLoad(slices.Sorted(maps.Values(c.addresses)), c.succeed)
	enough := make(chan struct{})
	if err == nil {
		l.start(ctx, enough, s.clients)
		r, err = c.injectFaults(ctx, j)
		close(enough)
		err = errors.Join(err, c.finish(ctx, l))
	}
	cancel()
	err = errors.Join(err, c.Close())
	l.clients.Wait()
	r.addresses, r.successes, r.refusals, r.pids, r.wanted = c.addresses, c.successes, c.refusals, c.PIDs(), s
	return r, err
}

// finish waits until every client has received the response to its last request.
func (c *copies) finish(ctx context.Context, l *load) error {
	go func() {
		l.clients.Wait()
		c.Emit(event{Kind: quiet})
	}()
	return c.until(ctx, func() bool { return c.quiet })
}

// injectFaults alternately kills and pauses the active copy. A pause during which no write was in
// flight demonstrates nothing, so it is repeated.
func (c *copies) injectFaults(ctx context.Context, j *journal) (r report, err error) {
	for r.kills < c.kills || r.pauses < c.pauses {
		if err := c.steady(ctx); err != nil {
			return r, err
		}
		fault := c.kill
		if r.kills == c.kills || r.pauses < c.pauses && r.kills > r.pauses {
			fault = c.pause
		}
		f, err := fault(ctx, j)
		if err != nil {
			return r, err
		}
		if f.successor != "" {
			r.faults = append(r.faults, f)
		}
		switch {
		case !f.bit:
		case f.pause:
			r.pauses++
		default:
			r.kills++
		}
	}
	return r, c.steady(ctx)
}

// steady waits until the active copy has served the number of requests in the constant steady.
func (c *copies) steady(ctx context.Context) error {
	return c.until(ctx, func() bool {
		n := len(c.successes)
		return n >= steady && c.successes[n-steady].Token >= c.active.Token
	})
}

// kill kills the active copy, and waits until another copy has taken over.
func (c *copies) kill(ctx context.Context, _ *journal) (fault, error) {
	victim := c.active
	c.Logf("kill -9 copy %s", victim.Copy)
	f := fault{victim: victim.Copy, bit: true}
	c.Process(victim.Copy).Kill()
	err := c.awaitTakeover(ctx, victim, &f)
	return f, err
}

// pause pauses the active copy until another copy has served a request. The fault had an effect if
// the paused copy then attempts a write that was in flight, and the journal rejects the write.
func (c *copies) pause(ctx context.Context, j *journal) (fault, error) {
	victim := c.active
	process := c.Process(victim.Copy)
	defer process.Resume()
	f := fault{victim: victim.Copy, pause: true}
	for {
		process.Pause()
		// The threads of the process stop only a moment after the signal, and one of them may take
		// SQLite's write lock in that moment.
		if err := c.within(ctx, stopping, never); err != nil {
			return f, err
		}
		if j.writable(ctx) {
			break
		}
		process.Resume() // the copy holds the write lock, which blocks all other copies
		if err := c.within(ctx, stopping, never); err != nil || c.active != victim {
			return f, err
		}
	}
	c.Logf("pause copy %s", victim.Copy)
	before := c.refusals
	limited, cancel := context.WithTimeoutCause(ctx, 5*c.ttl, errWriter)
	defer cancel()
	err := c.awaitTakeover(limited, victim, &f)
	process.Resume()
	c.Logf("resume copy %s, which does not know that it was paused", victim.Copy)
	if errors.Is(err, errWriter) { // the copy took the write lock after the check above
		return f, nil
	}
	if err != nil {
		return f, err
	}
	err = c.within(ctx, time.Second, func() bool { return c.refusals > before })
	f.bit = c.refusals > before || c.unfenced // an unfenced journal rejects nothing
	return f, err
}

// stopping is the time allowed for all threads of a process to stop after SIGSTOP.
const stopping = 50 * time.Millisecond

var errWriter = errors.New("the copy was paused during a write, which blocks all other writers")

// awaitTakeover waits until a copy with a later grant has served a request. It records in f how
// long no request succeeded.
func (c *copies) awaitTakeover(ctx context.Context, victim event, f *fault) error {
	err := c.until(ctx, func() bool {
		n := len(c.successes)
		return c.active.Token > victim.Token && c.successes[n-1].Token > victim.Token
	})
	if err != nil {
		return err
	}
	f.gap, f.successor = gap(c.successes, victim.Token), c.active.Copy
	c.Logf("requests succeed again after %d ms", f.gap.Milliseconds())
	return nil
}

func never() bool { return false }
