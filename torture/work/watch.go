package work

import (
	"cmp"
	"context"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
	"leasehold/torture/history"
)

// watched lists the name prefixes to watch. They cover leases that often change holders, and a
// lease that is renewed by renew-many.
var watched = []string{"batch/1", "elect", "l01", "look/"}

// watch records the event stream, in ranges of 100 to 1,000 log entries. It acquires a lease only
// to learn a current index from which to start.
func watch(ctx context.Context, w *Worker) error {
	for Sleep(ctx, w.between(0, time.Second)) {
		g, err := w.acquireUntilKnown(ctx, wire.AcquireRequest{Name: "watch", Holder: w.id, TTLMillis: w.cfg.MinTTL.Milliseconds(), RequestID: w.requestID()})
		if err != nil {
			continue
		}
		for at, more := g.Index, true; more; {
			at, more = w.follow(ctx, at)
		}
	}
	return nil
}

// follow records the events in a range of indexes that begins after the given index. It returns the
// last index of the range. ok is false if the events could not be read.
func (w *Worker) follow(ctx context.Context, after uint64) (upTo uint64, ok bool) {
	s := history.Stream{Client: w.id, Prefix: watched[w.rand.IntN(len(watched))], After: after, UpTo: after + 100 + w.rand.Uint64N(900)}
	for ev, err := range w.api.Watch(ctx, client.WatchOptions{Prefix: s.Prefix, Since: &s.After, Until: &s.UpTo}) {
		if err != nil {
			return after, false
		}
		if ev.Index > s.UpTo { // a later event shows that the range is complete
			break
		}
		s.Events = append(s.Events, history.Event{Index: ev.Index, Kind: ev.Kind, Name: cmp.Or(ev.Name, ev.Register, ev.Node), Token: ev.Token})
	}
	if ctx.Err() != nil {
		return after, false
	}
	w.cfg.Log.Add(s)
	return s.UpTo, true
}
