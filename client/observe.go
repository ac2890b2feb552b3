package client

import (
	"context"
	"errors"
	"iter"

	"leasehold/httpapi/wire"
)

// Holding is who has a lease, from Index of the log on. Nobody has it if Token is 0.
type Holding struct {
	Name      string
	Holder    string
	Token     uint64
	Value     string
	ClusterID string
	Index     uint64
}

// Vacant reports whether nobody has the lease.
func (h Holding) Vacant() bool { return h.Token == 0 }

// same reports whether a reader would see no difference.
func (h Holding) same(other Holding) bool {
	return h.Token == other.Token && h.Holder == other.Holder && h.Value == other.Value && h.ClusterID == other.ClusterID
}

// Observe returns who has a lease and with which value, first as it is and then
// whenever it changes, vacancies included, until ctx ends or the loop over it does.
// A grant that was over before its value could be read is passed over.
//
// What it gives was true at the index, and may not be any more. To know the holder
// is no right to act for it.
//
// An error says that the cluster cannot be seen just now, or has no leader, and is not the
// end: unless the loop ends, Observe goes on, and says again who has the lease. Only after a
// request that no server will ever take, and when ctx ends, it is the last pair.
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
			case errors.Is(err, ErrCompacted): // it has fallen behind, and reads afresh
			case !yield(Holding{}, err) || !isRetryable(err):
				return
			}
			o.failed = o.failed || !errors.Is(err, ErrCompacted)
			if o.emitted > before {
				round = 0
			}
			sleep(ctx, backoff(round))
		}
	}
}

// observer is one run of an Observe.
type observer struct {
	client *Client
	name   string
	yield  func(Holding, error) bool

	last    Holding
	emitted int  // holdings
	failed  bool // an error came after the last of them
	ended   bool // by the loop over it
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

// change is what one entry of the log has done to a lease.
type entryChange struct {
	ended bool   // a grant, and made none
	token uint64 // of the grant that it made or renewed; 0: neither
}

func (c *entryChange) add(ev wire.Event) {
	switch ev.Kind {
	case "granted", "renewed": // a renewal may have changed the value
		*c = entryChange{token: ev.Token}
	case "released", "expired", "revoked", "reclaimed":
		*c = entryChange{ended: true}
	}
}

// apply emits what an entry has changed. Events do not have the value, so it is
// read; if the lease has changed again by then, there will be an event that says so.
func (o *observer) apply(ctx context.Context, entry entryChange, index uint64) error {
	switch {
	case entry.ended:
		o.emit(Holding{Name: o.name, ClusterID: o.last.ClusterID, Index: index})
	case entry.token != 0:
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
	return Holding{Name: o.name, Holder: l.Holder, Token: l.Token, Value: l.Value, ClusterID: l.ClusterID, Index: l.Index}, nil
}

// emit passes h on unless it repeats the last one.
func (o *observer) emit(h Holding) {
	if o.emitted > 0 && !o.failed && h.same(o.last) {
		return
	}
	o.last, o.failed = h, false
	o.emitted++
	o.ended = !o.yield(h, nil)
}

// Watch returns what happens in the cluster; see [API.Watch].
func (c *Client) Watch(ctx context.Context, o WatchOptions) iter.Seq2[wire.Event, error] {
	return func(yield func(wire.Event, error) bool) {
		ctx, cancel := c.untilClosed(ctx)
		defer cancel()
		c.api.Watch(ctx, o)(yield)
	}
}

// List returns the leases whose names start with prefix and that are held or
// cooling, in the order of their names. It reads pages; each shows one moment,
// and they follow each other. An error is the last pair.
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
