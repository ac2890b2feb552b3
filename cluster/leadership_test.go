package cluster

import (
	"testing"
	"time"

	"leasehold/cluster/expiry"
	"leasehold/lease"
)

// A deposed leader that has not noticed its replacement must not pass a grant from a later term to
// its waiting client. Only the leader of that term tracks the grant and its deadline.
func TestLeadership_Observe_IgnoresGrantsOfALaterTerm(t *testing.T) {
	for _, later := range []uint64{0, 1} {
		var table lease.Table
		l := &leadership{term: 3, keeper: expiry.New(nil, func(lease.Command, func(bool)) {}, nil)}
		l.keeper.Begin(l.term, table.Snapshot())
		index := uint64(100)
		apply := func(term uint64, c lease.Command) lease.Result {
			index++
			r := table.Apply(lease.Entry{Index: index, Term: term}, c)
			l.observe(r)
			return r
		}
		held := apply(l.term, lease.Acquire{Name: "l", Holder: "a", RequestID: "p", TTL: time.Hour})
		request := lease.Acquire{Name: "l", Holder: "b", RequestID: "q", TTL: time.Hour, Wait: time.Minute}
		conn, err := l.keeper.Connect(t.Context(), request)
		if err != nil {
			t.Fatal(err)
		}
		apply(l.term, request)
		conn.AcquireDone()
		apply(l.term+later, lease.Release{Name: "l", Holder: "a", Token: held.Lease.Grant.Token})
		notified := false
		select {
		case <-conn.Done():
			notified = true
		default:
		}
		if want := later == 0; notified != want {
			t.Errorf("for a grant made %d terms later, the waiter was notified: %v, want %v", later, notified, want)
		}
	}
}
