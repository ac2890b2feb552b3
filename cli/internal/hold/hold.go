// Package hold implements "leasehold hold": a lease holder for the labs that reports what it
// believes about its lease. It can also increment a counter, with or without a fencing token, to
// show what a holder does when it has lost its lease without noticing.
package hold

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"leasehold/cli/internal/timeline"
	"leasehold/client"
	"leasehold/httpapi/wire"
	"leasehold/supervise"
)

const (
	// checkEvery is how often a holder checks the clock and the state of its lease.
	checkEvery = 50 * time.Millisecond
	// MinPause is the shortest pause of the process that is reported. Shorter pauses are normal on
	// a busy machine.
	MinPause = 500 * time.Millisecond
)

// Config configures Run.
type Config struct {
	Duration time.Duration // how long to hold the lease; 0 means until the context ends
	Register string        // the register to increment; empty means that the holder does no work
	Work     time.Duration // the time between reading and writing the register
	Unfenced bool          // write without the fencing token
	// Report is called for each line, never concurrently. An error ends the hold.
	Report func(timeline.Line) error
}

// errDurationElapsed ends a hold after Config.Duration.
var errDurationElapsed = errors.New("the duration of the hold has elapsed")

// Run holds l until the lease is lost, ctx ends, cfg.Duration elapses or an error occurs, and then
// releases it. It returns the reason, or the result of the release if the duration has elapsed.
func Run(ctx context.Context, api *client.API, l *client.Lease, cfg Config) error {
	holding, stop := context.WithCancelCause(l.Context())
	defer stop(nil)
	defer context.AfterFunc(ctx, func() { stop(context.Cause(ctx)) })()
	if cfg.Duration > 0 {
		defer time.AfterFunc(cfg.Duration, func() { stop(errDurationElapsed) }).Stop()
	}
	h := &holder{config: cfg, api: api, lease: l, stop: stop}
	return h.hold(holding)
}

// holder holds a lease and reports what it knows about it. It deliberately acts on less than it
// reports: if it notices during a round that the process was paused, or that a renewal is overdue,
// it still finishes the round.
//
//	held ──▶ round: read ──▶ work ──▶ write ──▶ has the hold ended? ──▶ lost or released
//	           ▲                                    │ no
//	           └────────────────────────────────────┘
type holder struct {
	config Config
	api    *client.API
	lease  *client.Lease
	stop   context.CancelCauseFunc
	start  int64 // clock_ms of the "held" line

	mu      sync.Mutex // guards the fields below, and serializes calls to Report
	checked time.Time  // when the clock was last checked
	state   client.State
}

// hold holds the lease until ctx ends.
func (h *holder) hold(ctx context.Context) error {
	h.checked = time.Now()
	held := h.line(timeline.Held)
	held.Index = h.lease.Token()
	h.start = held.ClockMillis
	h.report(held)

	checking, done := context.WithCancel(context.Background())
	var checks sync.WaitGroup
	checks.Go(func() { h.watchState(checking) })
	var err error
	if h.config.Register == "" {
		<-ctx.Done()
	} else {
		for ctx.Err() == nil && err == nil {
			err = h.round(ctx)
		}
	}
	done()
	checks.Wait()
	return h.end(cmp.Or(err, context.Cause(ctx)))
}

// end releases the lease unless it is lost, and reports the last line.
func (h *holder) end(why error) error {
	last := h.line(timeline.Released) // timestamped before the release, and so before the next grant
	last.BeliefMillis = new(last.ClockMillis - h.start)
	err := h.lease.Err()
	if err == nil {
		err = h.lease.Release()
	}
	lost, isLost := errors.AsType[*client.LostError](err)
	switch {
	case isLost:
		last.Event, last.How, last.Index, last.Why = timeline.Lost, lost.How, lost.Index, lost.Detail
		why = lost
	case err != nil:
		last.Why = "no server confirmed the release, so the lease may stay held until its TTL expires: " + err.Error()
	}
	h.report(last)
	_ = h.lease.Release() // a server may still consider a lost lease held
	if why == errDurationElapsed {
		return err
	}
	return why
}

// round adds one to the counter. An error ends the hold.
func (h *holder) round(ctx context.Context) error {
	name := h.config.Register
	reg, err := h.api.Register(ctx, name, client.Linearizable)
	if ctx.Err() != nil {
		return nil // the round has not started its work
	}
	if err != nil {
		return h.reportFailure(h.counterLine(timeline.Failed, ""), err)
	}
	value := cmp.Or(reg.Value, "0")
	count, err := strconv.ParseUint(value, 10, 64)
	if err != nil {
		return fmt.Errorf("cannot increment register %s: its value %s is not a number", name, strconv.Quote(value))
	}
	read := h.counterLine(timeline.Read, value)
	read.Index = reg.Index
	h.report(read)

	// From here on, the round always runs to its write. Checking the lease before the write would
	// not make it safe, because a pause could still fall between the check and the write.
	time.Sleep(h.config.Work)

	value = strconv.FormatUint(count+1, 10)
	write := wire.WriteRequest{Value: value, Unfenced: h.config.Unfenced}
	if !h.config.Unfenced {
		write.Token, write.Lease = h.lease.Token(), h.lease.Name()
	}
	sent := supervise.MachineTime()
	written, err := h.api.PutRegister(context.WithoutCancel(ctx), name, write)
	wrote := h.counterLine(timeline.Wrote, value)
	wrote.Fenced, wrote.SentMillis = new(!h.config.Unfenced), sent.Milliseconds()
	if err != nil {
		return h.reportFailure(wrote, err)
	}
	wrote.Index = written.Index
	h.report(wrote)
	return nil
}

// reportFailure reports a failed request, and returns an error if the hold should end. A rejected
// write ends it, because another holder has taken over. After an unknown outcome or an unavailable
// cluster the hold continues, and renewals will show whether the lease is lost.
func (h *holder) reportFailure(l timeline.Line, err error) error {
	l.Why = err.Error()
	problem, ok := errors.AsType[*client.Error](err)
	if ok {
		l.Why, l.How, l.Index = problem.Detail, problem.How, problem.Index
	}
	switch {
	case errors.Is(err, client.ErrStaleToken):
		l.Event = timeline.Refused
	case errors.Is(err, client.ErrUnknown):
		l.Event, err = timeline.Unknown, nil
	case errors.Is(err, client.ErrUnavailable):
		l.Event, err = timeline.Failed, nil
	default:
		l.Event = timeline.Failed
	}
	h.report(l)
	return err
}

// watchState reports pauses and changes of the lease's state until ctx ends. It runs concurrently
// with the rounds.
func (h *holder) watchState(ctx context.Context) {
	again := time.NewTicker(checkEvery)
	defer again.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-again.C:
		}
		h.mu.Lock()
		h.checkPauseLocked()
		before, now := h.state, h.lease.State()
		h.state = now
		switch {
		case before == client.Held && now == client.Uncertain:
			h.reportLocked(h.newLine(timeline.Uncertain))
		case before == client.Uncertain && now == client.Held:
			h.reportLocked(h.newLine(timeline.Renewed))
		}
		h.mu.Unlock()
	}
}

// checkPauseLocked reports a pause of the process since the last check. The pause is reported
// before any other line, because it explains that line.
func (h *holder) checkPauseLocked() {
	now := time.Now()
	pause := now.Sub(h.checked)
	h.checked = now
	if pause >= MinPause {
		woke := h.newLine(timeline.Woke)
		woke.PauseMillis = pause.Milliseconds()
		h.reportLocked(woke)
	}
}

// line returns a new line with the current time.
func (h *holder) line(event string) timeline.Line {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.checkPauseLocked()
	return h.newLine(event)
}

func (h *holder) newLine(event string) timeline.Line {
	l := timeline.Line{Event: event, Name: h.lease.Name(), Holder: h.lease.Holder(), Token: h.lease.Token()}
	l.Stamp(time.Now(), supervise.MachineTime())
	return l
}

// counterLine returns a line about the counter.
func (h *holder) counterLine(event, value string) timeline.Line {
	l := h.line(event)
	l.Register, l.Value = h.config.Register, value
	return l
}

func (h *holder) report(l timeline.Line) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reportLocked(l)
}

// reportLocked reports a line, and ends the hold if that fails.
func (h *holder) reportLocked(l timeline.Line) {
	if err := h.config.Report(l); err != nil {
		h.stop(err)
	}
}
