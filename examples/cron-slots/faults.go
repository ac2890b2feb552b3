package main

import (
	"context"
	"errors"
	"slices"
)

// injectFaults repeatedly kills or pauses the replica that is running a job. It returns when it has
// injected the configured number of faults, or when the last slot is done. Only a fault that had an
// effect counts, because a fault that came after the job had finished demonstrates nothing.
func (c *crew) injectFaults(ctx context.Context) (r report, err error) {
	for r.kills < c.kills || r.pauses < c.pauses {
		victim, err := c.until(ctx, func(e event) bool { return e.Kind == begins || e.Kind == allDone })
		if err != nil || victim.Kind == allDone {
			return r, err
		}
		fault, count := c.kill, &r.kills
		if r.kills == c.kills || r.pauses < c.pauses && r.kills > 2*r.pauses+1 {
			fault, count = c.pause, &r.pauses
		}
		bit, err := fault(ctx, victim)
		if err != nil {
			return r, err
		}
		if bit {
			*count++
		}
	}
	return r, nil
}

// kill kills a replica that is running a job. The result bit reports whether the fault had an
// effect, which means that the next holder had to begin the same slot again.
func (c *crew) kill(ctx context.Context, victim event) (bit bool, err error) {
	c.Process(victim.Replica).Kill()
	c.Logf("kill -9 %s, in the middle of slot %s", victim.Replica, short(victim.Slot))
	next, err := c.awaitTakeover(ctx, victim)
	return next.Slot == victim.Slot, err
}

// pause pauses a replica that is running a job, until another replica has begun the same slot. The
// result bit reports whether the fault had an effect, which means that the paused replica wrote its
// result late and the database rejected the write.
func (c *crew) pause(ctx context.Context, victim event) (bit bool, err error) {
	process := c.Process(victim.Replica)
	process.Pause()
	c.Logf("pause %s, in the middle of slot %s", victim.Replica, short(victim.Slot))
	// If the replica was paused inside an SQLite transaction, no other replica can write until it
	// resumes. The wait therefore needs a time limit.
	limited, cancel := context.WithTimeoutCause(ctx, 5*c.ttl, errPaused)
	defer cancel()
	next, err := c.awaitTakeover(limited, victim)
	process.Resume()
	c.Logf("resume %s, which does not know that it was paused", victim.Replica)
	if errors.Is(err, errPaused) {
		return false, nil
	}
	if err != nil || next.Slot != victim.Slot {
		return false, err
	}
	_, err = c.until(ctx, func(e event) bool {
		return e.Kind == refused && e.Replica == victim.Replica && e.Slot == victim.Slot
	})
	return err == nil, err
}

var errPaused = errors.New("no replica took over from the paused replica")

// awaitTakeover waits until a replica with a later grant begins a slot or reports that all slots
// are done.
func (c *crew) awaitTakeover(ctx context.Context, victim event) (event, error) {
	return c.until(ctx, func(e event) bool {
		return (e.Kind == begins || e.Kind == allDone) && e.Token > victim.Token
	})
}

// has reports whether an event of kind k has been recorded.
func (c *crew) has(k kind) bool {
	return slices.ContainsFunc(c.seen, func(e event) bool { return e.Kind == k })
}
