package client

import (
	"context"
	"iter"

	"leasehold/httpapi/wire"
)

// Holding describes who holds a lease as of the log index Index. If Token is 0, nobody holds it.
type Holding struct {
	Name      string
	Holder    string
	Token     uint64
	Value     string
	ClusterID string
	Index     uint64
	// Shared reports whether slots of the lease are held or cooling. The lease itself is then vacant,
	// but it cannot be acquired. The holder of a slot is observed by the name of that slot.
	Shared bool
}

// Vacant reports whether nobody holds the lease.
func (h Holding) Vacant() bool { return h.Token == 0 }

// same reports whether two holdings of one lease are equal apart from their index.
func (h Holding) same(other Holding) bool {
	h.Index = other.Index
	return h == other
}

// Observe yields the current holder and value of a lease, and then every change, including
// vacancies and changes of [Holding.Shared]. It runs until ctx ends or the caller leaves the loop. A
// state that ended before it could be read may be skipped.
//
// Each Holding was true at its index, and may be outdated by now. Knowing the holder does not
// entitle the caller to act as the holder.
//
// An error usually means that the cluster is unreachable or has no leader at the moment. Observe
// then continues, and yields the current holder again when it can. An error ends the sequence only
// if ctx has ended or no server will ever accept the request.
func (c *Client) Observe(ctx context.Context, name string) iter.Seq2[Holding, error] {
	return func(yield func(Holding, error) bool) {
		ctx, cancel := c.untilClosed(ctx)
		defer cancel()
		o := &observer{client: c, name: name, yield: yield}
		for round := 0; ; round++ {
			before := o.emitted
			err := o.follow(ctx)
			switch {
			case o.ended:
				return
			case ctx.Err() != nil:
				yield(Holding{}, cancelled(ctx))
				return
			case is(err, ErrCompacted): // the watch has fallen behind; read the lease again
			case !yield(Holding{}, err) || !c.isRetryable(err):
				return
			}
			o.failed = o.failed || !is(err, ErrCompacted)
			if o.emitted > before {
				round = 0
			}
			sleep(ctx, backoff(round))
		}
	}
}

// observer is the state of one Observe loop.
type observer struct {
	client *Client
	name   string
	yield  func(Holding, error) bool

	last    Holding
	emitted int  // number of holdings that were yielded
	failed  bool // an error was yielded after the last holding
	ended   bool // the caller has left the loop
}

// follow reads the lease and then watches it, until there is an error.
func (o *observer) follow(ctx context.Context) error {
	now, err := o.read(ctx)
	if err != nil {
		return err
	}
	if o.emit(now); o.ended {
		return nil
	}
	var entry entryChange
	for ev, err := range o.client.api.watch(ctx, WatchOptions{Prefix: o.name, Since: &now.Index}, true) {
		if err != nil {
			return err
		}
		if ev.Name == o.name {
			entry.add(ev)
		} else if baseName(ev.Name) == o.name {
			entry.addOfSlot(ev)
		}
		if ev.More {
			continue
		}
		if err := o.apply(ctx, entry, ev.Index); err != nil || o.ended {
			return err
		}
		entry = entryChange{}
	}
	return nil
}

// entryChange is the effect of one log entry on a lease.
type entryChange struct {
	ended bool   // the entry ended a grant and made no new grant
	token uint64 // token of the grant that the entry made or renewed, or 0

	shared   bool // the entry granted a slot
	slotLeft bool // the entry may have freed the last slot
}

func (c *entryChange) add(ev wire.Event) {
	switch ev.Kind {
	case "granted", "renewed": // a renewal may have changed the value
		*c = entryChange{token: ev.Token}
	case "released", "expired", "revoked", "reclaimed":
		*c = entryChange{ended: true}
	}
}

func (c *entryChange) addOfSlot(ev wire.Event) {
	switch ev.Kind {
	case "granted":
		*c = entryChange{shared: true}
	case "released", "expired", "revoked", "reopened":
		*c = entryChange{slotLeft: true}
	}
}

// apply emits the change that a log entry made. Events do not contain the value, so apply reads the
// lease. If the lease has changed again by then, a later event will report that change.
func (o *observer) apply(ctx context.Context, entry entryChange, index uint64) error {
	switch {
	case index <= o.last.Index: // a read has already shown a later state
	case entry.ended, entry.shared:
		o.emit(Holding{Name: o.name, ClusterID: o.last.ClusterID, Index: index, Shared: entry.shared})
	case entry.token != 0, entry.slotLeft:
		now, err := o.read(ctx)
		if err != nil {
			return err
		}
		if now.Token == entry.token {
			o.emit(now)
		}
	}
	return nil
}

func (o *observer) read(ctx context.Context) (Holding, error) {
	l, err := o.client.api.Lease(ctx, o.name, Linearizable)
	if err != nil {
		return Holding{}, err
	}
	return Holding{
		Name: o.name, Holder: l.Holder, Token: l.Token, Value: l.Value, ClusterID: l.ClusterID, Index: l.Index,
		Shared: l.State == wire.StateShared,
	}, nil
}

// emit yields h, unless h repeats the previous holding and no error came in between.
func (o *observer) emit(h Holding) {
	if o.emitted > 0 && !o.failed && h.same(o.last) {
		return
	}
	o.last, o.failed = h, false
	o.emitted++
	o.ended = !o.yield(h, nil)
}

// Watch yields the events of the cluster; see [API.Watch].
func (c *Client) Watch(ctx context.Context, o WatchOptions) iter.Seq2[wire.Event, error] {
	return func(yield func(wire.Event, error) bool) {
		ctx, cancel := c.untilClosed(ctx)
		defer cancel()
		c.api.Watch(ctx, o)(yield)
	}
}

// List yields the leases whose names start with prefix and that are held or cooling, ordered by
// name. It reads page by page. Each page is consistent in itself, but later pages may show a later
// state. An error ends the sequence.
func (c *Client) List(ctx context.Context, prefix string) iter.Seq2[wire.Lease, error] {
	return func(yield func(wire.Lease, error) bool) {
		ctx, cancel := c.untilClosed(ctx)
		defer cancel()
		for page, err := range c.api.LeasePages(ctx, LeasesQuery{Prefix: prefix, Limit: 1000}) {
			if err != nil {
				yield(wire.Lease{}, err)
				return
			}
			for _, l := range page.Leases {
				if !yield(l, nil) {
					return
				}
			}
		}
	}
}
