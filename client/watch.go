package client

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"net/url"
	"slices"
	"strconv"
	"time"

	"leasehold/httpapi/wire"
)

// minStream is the shortest usual stream. After a shorter one the next server is asked, but
// with a backoff after each round.
const minStream = time.Second

// WatchOptions of a [API.Watch].
type WatchOptions struct {
	// Prefix of the names of leases and registers. Changes of leader concern every
	// lease and always come.
	Prefix string
	// Name of the one lease or register that is wanted, instead of a prefix.
	Name string
	// Since is the index after which events are wanted: that of a list, or of the
	// last event that was seen; 0 for all from the first entry on. Nil means from
	// now on, where now is that of the server that answers first.
	Since *uint64
	// Until, if set, ends the watch once all events up to this index have been given: up
	// to the index of a read, for example, for what has happened so far.
	Until *uint64
	// Moved, if set, is called when the watch goes on at a server after another one
	// was lost, with the reason for that. The two may be the same.
	Moved func(server string, why error)
}

// Watch returns what happens in the cluster, in the order of the log, each event
// once. It goes on until the loop over it ends, ctx ends, Until is reached, or there is
// an error, which is then the last pair.
//
// Any server will do, for all have the same log. When one dies, goes silent or is
// cut off from the others, the watch goes on at the next, after the last entry
// whose events have been given. The events of one entry come together: there are
// no others between them, and they are given only once all of them are there.
//
// If the cluster is created anew its events are gone. A watch from now on then goes on with
// the first event of the new one; any other ends with [ErrCompacted], as it does when no
// server keeps the events that it has come to.
func (api *API) Watch(ctx context.Context, o WatchOptions) iter.Seq2[wire.Event, error] {
	return api.watch(ctx, o, false)
}

// watch is [API.Watch]. With needLeader it leaves a server that knows no leader, where nothing
// can happen.
func (api *API) watch(ctx context.Context, o WatchOptions, needLeader bool) iter.Seq2[wire.Event, error] {
	return func(yield func(wire.Event, error) bool) {
		if api.closed.Load() {
			yield(wire.Event{}, ErrClosed)
			return
		}
		w := &watch{api: api, prefix: cmp.Or(o.Name, o.Prefix), name: o.Name, until: o.Until, moved: o.Moved, needLeader: needLeader, yield: yield, cluster: api.pin.clusterID()}
		if o.Since != nil {
			w.index, w.indexKnown, w.sinceGiven = *o.Since, true, true
			w.stopAtUntil()
		}
		if err := w.follow(ctx); err != nil {
			yield(wire.Event{}, err)
		}
	}
}

// watch is one run of a Watch.
type watch struct {
	api        *API
	prefix     string
	name       string // if set, events of others are left out
	moved      func(string, error)
	yield      func(wire.Event, error) bool
	until      *uint64
	needLeader bool // servers that know none are left
	ended      bool // by the loop over it, or because it has reached until

	// index up to which all events have been yielded, or were not asked for. It is not
	// known before the first heartbeat of a watch from now on.
	index      uint64
	indexKnown bool
	sinceGiven bool // the caller has named it
	// cluster that the index belongs to; empty while unknown.
	cluster string

	lost *Error // why the stream before this one is over; nil for the first
}

// stopAtUntil ends the watch if it has reached its last index.
func (w *watch) stopAtUntil() {
	if w.until != nil && w.index >= *w.until {
		w.ended = true
	}
}

// follow goes from stream to stream. It returns nil when the watch has ended.
func (w *watch) follow(ctx context.Context) error {
	var failed failureLog
	var compacted *Error
	lastAlive := time.Now()
	lastAlive = lastAlive.Add(w.api.awaitGiven(ctx))
	for at, failures, otherServices := 0, 0, 0; !w.ended; at++ {
		servers := w.api.servers.all()
		s := &eventStream{watch: w, server: servers[at%len(servers)]}
		err, v := s.run(ctx)
		if otherServices++; v != notLeasehold {
			otherServices = 0
		}
		switch {
		case w.ended:
			return nil
		case ctx.Err() != nil:
			cause := context.Cause(ctx)
			return &Error{Problem: wire.Problem{Code: codeCancelled, Detail: cause.Error()}, Cause: cause}
		case v == definitive, otherServices == len(servers):
			return err
		}
		if s.lasted > 0 {
			w.lost = err
			if !w.needLeader || s.sawLeader {
				lastAlive = time.Now()
			}
		}
		if s.lasted >= minStream {
			failures, compacted, failed = 0, nil, failureLog{}
		}
		if compacted != nil && w.index >= compacted.Index {
			compacted = nil // another server has kept what was missing
		}
		if errors.Is(err, ErrCompacted) {
			compacted = err // but another server may keep more
		} else {
			failed.add(outcome{verdict: noEffect, err: err})
		}
		if failures++; failures%len(servers) != 0 {
			continue
		}
		if e := w.roundFailed(&failed, compacted, err, time.Since(lastAlive)); e != nil {
			return e
		}
		sleep(ctx, backoff(failures/len(servers)-1)) // if ctx ends the next stream does at once
	}
	return nil
}

// roundFailed returns the error that ends the watch after every server has failed, nil if it
// goes on. last is the error of the latest stream, silent for how long none has sent anything.
func (w *watch) roundFailed(failed *failureLog, compacted, last *Error, silent time.Duration) error {
	switch {
	case compacted != nil:
		return compacted
	case silent <= w.api.timeout:
		return nil
	case failed.refused != nil:
		return failed.refused
	}
	return &Error{Problem: wire.Problem{Code: codeUnreachable, Detail: failed.reasons()}, Cause: last.Cause}
}

// filter leaves out of an entry the events about other names than the one that is wanted.
func (w *watch) filter(entry []wire.Event) []wire.Event {
	if w.name == "" {
		return entry
	}
	entry = slices.DeleteFunc(entry, func(ev wire.Event) bool { return ev.Node == "" && ev.Name != w.name && ev.Register != w.name })
	if len(entry) > 0 {
		entry[len(entry)-1].More = false
	}
	return entry
}

func (w *watch) query() url.Values {
	query := url.Values{}
	if w.prefix != "" {
		query.Set("prefix", w.prefix)
	}
	if w.indexKnown {
		query.Set("since", strconv.FormatUint(w.index, 10))
	}
	return query
}
