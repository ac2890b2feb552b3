package lease_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"leasehold/lease"
)

// acquireAndFree acquires the leases numbered from up to (but excluding) to, and frees them in every
// possible way: by a release, an expiry or a revoke, with or without a lock delay. Each lease also
// has a refused acquire, and a waiter that either gives up or is granted the lease.
func acquireAndFree(t *testing.T, table *lease.Table, e *lease.Entry, from, to int) {
	t.Helper()
	apply := func(c lease.Command, want error) uint64 {
		e.Index++
		if r := table.Apply(*e, c); r.Err != want {
			t.Fatalf("%#v: got %v, want %v", c, r.Err, want)
		}
		return e.Index
	}
	for i := from; i < to; i++ {
		name, fresh := fmt.Sprintf("jobs/%08d", i), fmt.Sprintf("request-%08d", i)
		token := apply(lease.Acquire{Name: name, Holder: "alice", RequestID: fresh, TTL: time.Second, LockDelay: time.Duration(i%2) * time.Second}, nil)
		apply(lease.Acquire{Name: name, Holder: "bob", RequestID: fresh, TTL: time.Second}, lease.ErrHeld)
		place := apply(lease.Acquire{Name: name, Holder: "carol", RequestID: fresh, TTL: time.Second, Wait: time.Second}, nil)
		if i%8 == 0 { // the waiter is granted the lease
			token = apply(lease.Release{Name: name, Holder: "alice", Token: token}, nil)
			apply(lease.Release{Name: name, Holder: "carol", Token: token}, nil)
			continue
		}
		apply(lease.Abandon{Name: name, Holder: "carol", RequestID: fresh, Place: place, Reason: lease.WaitOver}, nil)
		switch i % 4 {
		case 0:
			apply(lease.Release{Name: name, Holder: "alice", Token: token}, nil)
		case 1:
			apply(lease.Expire{Name: name, Token: token, Renewal: token, Term: e.Term}, nil)
		default:
			apply(lease.Revoke{Name: name, Token: token, Reason: "maintenance"}, nil)
		}
		if i%2 == 1 {
			apply(lease.Acquire{Name: name, Holder: "bob", RequestID: fresh, TTL: time.Second}, lease.ErrCooling)
			apply(lease.Reopen{Name: name, Token: token}, nil)
		}
	}
}

// heap returns the number of heap bytes in use after garbage collection.
func heap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// Acquiring and freeing 50,000 distinct names leaves no records in the table and does not increase
// its memory use. The test first fills the ring of ended grants, so that the ring's growth is not
// counted.
func TestTable_FreedNamesCostNothing(t *testing.T) {
	names := 50_000
	if testing.Short() {
		names = 5000
	}
	table, e := &lease.Table{}, lease.Entry{Term: 1, At: 1000}
	acquireAndFree(t, table, &e, 0, 2*lease.EndedKept)
	before := heap()
	acquireAndFree(t, table, &e, 10_000, 10_000+names)
	grown := heap() - before

	t.Logf("the table has grown by %d bytes", grown)
	// A leaked record would cost more than 100 bytes per name. The limit leaves room for the ring's
	// maps, which change the heap size by about 130,000 bytes in total.
	if limit := int64(names) * 60; grown > limit {
		t.Errorf("the table has grown by %d bytes, want at most %d", grown, limit)
	}
	s := table.Snapshot()
	if s.Leases != 0 || s.Waiters != 0 || s.Registers != 0 || table.Len() != 0 || table.Waiters() != 0 {
		t.Errorf("the table is not empty after all names were freed: %+v", s.Header)
	}
	kept := 0
	for range s.Ended() {
		kept++
	}
	if kept != lease.EndedKept {
		t.Errorf("%d ended grants are kept, want %d", kept, lease.EndedKept)
	}
	checkRebuilds(t, table)

	// A freed name can be acquired again, and its token does not start over.
	e.Index++
	r := table.Apply(e, lease.Acquire{Name: "jobs/00010000", Holder: "bob", RequestID: "r1", TTL: time.Second})
	if r.Err != nil || r.Lease.Grant.Token != e.Index {
		t.Errorf("acquire of a freed name: got %v and %+v, want token %d", r.Err, r.Lease, e.Index)
	}
	runtime.KeepAlive(table)
}
