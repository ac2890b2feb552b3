package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
	"leasehold/supervise"
	"leasehold/timeline"
)

const (
	// checkEvery is how often a holder checks the clock and the state of its lease.
	checkEvery = 50 * time.Millisecond
	// minPause is the shortest pause of the process that is reported. Shorter ones are
	// usual on a busy machine.
	minPause = 500 * time.Millisecond
)

// holder holds a lease, and prints what it knows of it. It acts on less than it prints: it
// notices while it works that the process was paused, or that a renewal is overdue, and goes
// on working.
//
//	held ──▶ round: read ──▶ work ──▶ write ──▶ is it over? ──▶ lost, or released
//	           ▲                                    │ no
//	           └────────────────────────────────────┘
type holder struct {
	program *program
	flags   *holdFlags
	api     *client.API
	lease   *client.Lease
	stop    context.CancelCauseFunc
	start   int64 // clock_ms

	mu      sync.Mutex // guards what follows, and the output
	checked time.Time  // when the clock was checked last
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
	if h.flags.register == "" {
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

// end releases the lease, unless it is lost, and prints the last line.
func (h *holder) end(why error) error {
	last := h.line(timeline.Released) // its time is from before anybody else can be told of the lease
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
		last.Why = "no server has confirmed it, so it ends by its TTL at the latest: " + err.Error()
	}
	h.report(last)
	_ = h.lease.Release() // a server may still count a lost one as ours
	if why == errForOver {
		return err
	}
	return why
}

// round adds one to the counter. An error ends the hold.
func (h *holder) round(ctx context.Context) error {
	name := h.flags.register
	reg, err := h.api.Register(ctx, name, client.Linearizable)
	if ctx.Err() != nil {
		return nil // nothing has begun
	}
	if err != nil {
		return h.reportFailure(h.counterLine(timeline.Failed, ""), err)
	}
	value := cmp.Or(reg.Value, "0")
	count, err := strconv.ParseUint(value, 10, 64)
	if err != nil {
		return fmt.Errorf("register %s holds %s, which is no number to count on from", name, strconv.Quote(value))
	}
	read := h.counterLine(timeline.Read, value)
	read.Index = reg.Index
	h.report(read)

	// From here on nothing ends the round. To look at the lease before the write would
	// only make the gap smaller into which a pause fits.
	time.Sleep(h.flags.work.duration())

	value = strconv.FormatUint(count+1, 10)
	write := wire.WriteRequest{Value: value}
	if !h.flags.unfenced {
		write.Token, write.Lease = h.lease.Token(), h.lease.Name()
	}
	sent := supervise.MachineTime()
	written, err := h.api.PutRegister(context.WithoutCancel(ctx), name, write)
	wrote := h.counterLine(timeline.Wrote, value)
	wrote.Fenced, wrote.SentMillis = new(!h.flags.unfenced), sent.Milliseconds()
	if err != nil {
		return h.reportFailure(wrote, err)
	}
	wrote.Index = written.Index
	h.report(wrote)
	return nil
}

// reportFailure prints a call that failed. Only a refusal ends the hold: somebody else has
// taken over. After anything else a renewal will tell.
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

// watchState prints pauses and changes of the state, beside the work, until ctx ends.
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
			h.printLocked(h.newLine(timeline.Uncertain))
		case before == client.Uncertain && now == client.Held:
			h.printLocked(h.newLine(timeline.Renewed))
		}
		h.mu.Unlock()
	}
}

// checkPauseLocked prints a line if the process was paused since the last check. That comes
// before any other line, for it explains it.
func (h *holder) checkPauseLocked() {
	now := time.Now()
	pause := now.Sub(h.checked)
	h.checked = now
	if pause >= minPause {
		woke := h.newLine(timeline.Woke)
		woke.PauseMillis = pause.Milliseconds()
		h.printLocked(woke)
	}
}

// line returns a line with the time of now.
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
	l.Register, l.Value = h.flags.register, value
	return l
}

func (h *holder) report(l timeline.Line) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.printLocked(l)
}

// printLocked writes a line at once. An output that takes no more ends the hold.
func (h *holder) printLocked(l timeline.Line) {
	var err error
	if h.flags.json {
		err = h.program.printJSON(l)
	} else {
		at, _ := time.Parse(time.RFC3339, l.At)
		_, err = fmt.Fprintf(h.program.stdout, "%s  %s\n", at.Local().Format("15:04:05.000"), printable(l.Sentence()))
	}
	if err != nil {
		h.stop(err)
	}
}
