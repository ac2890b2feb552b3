package lease_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"leasehold/lease"
)

// parts holds the records of a snapshot in slices, so that a test can corrupt them individually.
type parts struct {
	header    lease.Header
	leases    []*lease.Lease
	waiters   []*lease.Waiter
	registers []*lease.Register
	ended     []*lease.Ended
}

func takeApart(s *lease.Snapshot) *parts {
	return &parts{
		s.Header, slices.Collect(s.All()), slices.Collect(s.AllWaiters()),
		slices.Collect(s.AllRegisters()), slices.Collect(s.Ended()),
	}
}

func (p *parts) restore() (*lease.Table, error) {
	return lease.Restore(p.header, lease.Parts{
		Leases: slices.Values(p.leases), Waiters: slices.Values(p.waiters),
		Registers: slices.Values(p.registers), Ended: slices.Values(p.ended),
	})
}

// changed returns a copy of a record with the change made.
func changed[T any](record *T, change func(*T)) *T {
	other := *record
	change(&other)
	return &other
}

// Restore rejects a snapshot in which a record is missing, modified, duplicated or out of order.
func TestRestore_RejectsInconsistentSnapshot(t *testing.T) {
	l := newLog(t)
	l.apply(lease.Lead{Node: "n1", Address: "host:1", ClusterID: "c"})
	for _, name := range []string{"a", "b", "c"} {
		token := l.acquire(name, "alice", "r1")
		l.apply(lease.Release{Name: name, Holder: "alice", Token: token})
		l.acquire(name, "alice", "r2")
	}
	l.wait("a", "bob", "b1")
	l.wait("a", "carol", "c1")
	l.wait("c", "bob", "b1")
	closed := l.apply(lease.Acquire{Name: "d", Holder: "dave", RequestID: "r1", LockDelay: time.Second}).Lease.Grant
	l.apply(lease.Revoke{Name: "d", Token: closed.Token, Reason: "stuck"})
	l.apply(lease.Write{Register: "x", Value: "v1", Token: 9})
	l.apply(lease.Write{Register: "x", Value: "v2", Token: 8})
	l.apply(lease.Write{Register: "y", Value: "v"})

	for _, tc := range []struct {
		name   string
		damage func(*parts)
		want   string // part of the error, empty if there is none
	}{
		{"whole", func(*parts) {}, ""},
		{"lease missing", func(p *parts) { p.leases = slices.Delete(p.leases, 1, 2) }, "found 3 leases, expected 4"},
		{"lease doubled", func(p *parts) { p.leases[1] = p.leases[0] }, "out of order"},
		{"leases swapped", func(p *parts) { slices.Reverse(p.leases) }, "out of order"},
		{"lease without a name", func(p *parts) { p.leases[0] = changed(p.leases[0], func(l *lease.Lease) { l.Name = "" }) }, "out of order, or neither"},
		{"lease without a grant", func(p *parts) { p.leases[0] = &lease.Lease{Name: "a", Waiters: 2} }, "neither held nor cooling"},
		{"lease held and cooling", func(p *parts) {
			p.leases[3] = changed(p.leases[3], func(l *lease.Lease) { l.Grant = p.leases[0].Grant })
		}, "lease \"d\""},
		{"lease renamed", func(p *parts) { p.leases[1] = changed(p.leases[1], func(l *lease.Lease) { l.Name = "bb" }) }, "state hash"},
		{"grant changed", func(p *parts) {
			p.leases[0] = changed(p.leases[0], func(l *lease.Lease) {
				l.Grant = changed(l.Grant, func(g *lease.Grant) { g.Renewal++ })
			})
		}, "state hash"},
		{"lock delay changed", func(p *parts) {
			p.leases[3] = changed(p.leases[3], func(l *lease.Lease) {
				l.Cooldown = changed(l.Cooldown, func(c *lease.Cooldown) { c.Delay++ })
			})
		}, "state hash"},
		{"number of leases", func(p *parts) { p.header.Leases-- }, "found 4 leases, expected 3"},

		{"waiter missing", func(p *parts) { p.waiters = p.waiters[1:] }, `lease "a" has 1 waiters, expected 2`},
		{"last waiter missing", func(p *parts) { p.waiters = p.waiters[:2] }, "found 2 waiters, expected 3"},
		{"waiters missing", func(p *parts) { p.waiters = nil }, "found 0 waiters, expected 3"},
		{"waiter doubled", func(p *parts) { p.waiters[1] = p.waiters[0] }, "out of order"},
		{"waiters of a lease swapped", func(p *parts) { slices.Reverse(p.waiters[:2]) }, "out of order"},
		{"waiters of two leases swapped", func(p *parts) { slices.Reverse(p.waiters) }, "out of order"},
		{"waiter for another lease", func(p *parts) {
			p.waiters[2] = changed(p.waiters[2], func(w *lease.Waiter) { w.Name = "b" })
		}, `lease "b" has 1 waiters, expected 0`},
		{"waiter for a free lease", func(p *parts) {
			p.waiters[2] = changed(p.waiters[2], func(w *lease.Waiter) { w.Name = "e" })
		}, "waits for a free lease"},
		{"waiter with another place", func(p *parts) {
			p.waiters[2] = changed(p.waiters[2], func(w *lease.Waiter) { w.Place++ })
		}, "state hash"},
		{"waiters exchange their places", func(p *parts) {
			first, second := p.waiters[0].Place, p.waiters[1].Place
			p.waiters[0], p.waiters[1] = changed(p.waiters[1], func(w *lease.Waiter) { w.Place = first }),
				changed(p.waiters[0], func(w *lease.Waiter) { w.Place = second })
		}, "state hash"},
		{"number of a lease's waiters", func(p *parts) {
			p.leases[1] = changed(p.leases[1], func(l *lease.Lease) { l.Waiters++ })
		}, "found 3 waiters, expected 4"},
		{"number of waiters", func(p *parts) { p.header.Waiters++ }, "found 3 waiters, expected 4"},

		{"register missing", func(p *parts) { p.registers = p.registers[1:] }, "found 1 registers, expected 2"},
		{"register doubled", func(p *parts) { p.registers[1] = p.registers[0] }, "out of order"},
		{"registers swapped", func(p *parts) { slices.Reverse(p.registers) }, "out of order"},
		{"register without writes", func(p *parts) {
			p.registers[1] = changed(p.registers[1], func(reg *lease.Register) { reg.Writes = nil })
		}, "number of writes (0)"},
		{"register with too many writes", func(p *parts) {
			p.registers[1] = changed(p.registers[1], func(reg *lease.Register) { reg.Writes = make([]lease.RegisterWrite, 17) })
		}, "number of writes (17)"},
		{"highest token changed", func(p *parts) {
			p.registers[0] = changed(p.registers[0], func(reg *lease.Register) { reg.HighestToken-- })
		}, "state hash"},
		{"writes of a register swapped", func(p *parts) {
			p.registers[0] = changed(p.registers[0], func(reg *lease.Register) {
				reg.Writes = slices.Clone(reg.Writes)
				slices.Reverse(reg.Writes)
			})
		}, "state hash"},
		{"number of registers", func(p *parts) { p.header.Registers-- }, "found 2 registers, expected 1"},

		{"end missing", func(p *parts) { p.ended = p.ended[1:] }, "found 3 ended grants, expected 4"},
		{"end too many", func(p *parts) {
			p.ended = append(p.ended, changed(p.ended[3], func(e *lease.Ended) { e.Index++ }))
		}, "found 5 ended grants, expected 4"},
		{"end changed", func(p *parts) {
			p.ended[0] = changed(p.ended[0], func(e *lease.Ended) { e.How = lease.Expired })
		}, "state hash"},
		{"reason changed", func(p *parts) {
			p.ended[3] = changed(p.ended[3], func(e *lease.Ended) { e.Reason = "moved" })
		}, "state hash"},
		{"ends swapped", func(p *parts) { slices.Reverse(p.ended) }, "out of order"},
		{"end doubled", func(p *parts) { p.ended[1] = p.ended[0] }, "out of order"},
		{"ended ever", func(p *parts) { p.header.EndedEver += lease.EndedKept }, "ended grants, expected 1028"},

		{"applied index", func(p *parts) { p.header.Applied.Index++ }, "state hash"},
		{"cluster id", func(p *parts) { p.header.ClusterID = "d" }, "state hash"},
		{"leader", func(p *parts) { p.header.Leader.Node = "n2" }, "state hash"},
		{"leader's entry", func(p *parts) { p.header.LeadEntry.Term++ }, "state hash"},
		{"hash", func(p *parts) { p.header.Hash++ }, "state hash"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p := takeApart(l.table.Snapshot())
			tc.damage(p)
			table, err := p.restore()
			if tc.want == "" {
				if err != nil || contents(table) != contents(l.table) {
					t.Fatalf("got %v, want the same table", err)
				}
				return
			}
			if err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got %v, want an error with %q", err, tc.want)
			}
		})
	}
}

// The total number of ended grants is part of the state, even if a different total would give the
// same ring.
func TestRestore_RejectsWrongCountOfEndedGrants(t *testing.T) {
	l := newLog(t)
	l.churn(lease.EndedKept+5, "a")
	s := l.table.Snapshot()
	s.EndedEver += lease.EndedKept
	if _, err := lease.Restore(s.Header, s.Parts()); err == nil {
		t.Error("Restore accepted a snapshot with a wrong EndedEver")
	}
}

// Only a header that has neither a cluster ID nor a hash skips the comparison of the hash.
func TestRestore_WithoutAHash_OnlyForANewCluster(t *testing.T) {
	for clusterID, want := range map[string]bool{"": true, "old": false} {
		if _, err := (&parts{header: lease.Header{ClusterID: clusterID}}).restore(); (err == nil) != want {
			t.Errorf("with the cluster ID %q, Restore returned %v, want success: %t", clusterID, err, want)
		}
	}
}

// The snapshot of an empty table restores to an empty table that works.
func TestRestore_EmptyTable(t *testing.T) {
	l := newLog(t)
	l.table = checkRebuilds(t, &lease.Table{})
	if got := l.acquire("a", "alice", "r1"); got != 1 {
		t.Errorf("token: got %d, want 1", got)
	}
	if _, err := (&parts{header: lease.Header{Hash: 1}}).restore(); err == nil {
		t.Error("Restore accepted an empty snapshot with a wrong hash")
	}
}

// A queue still works in a restored table: a retried request keeps its position, an Abandon finds
// its waiter, and a release grants the lease to the first waiter.
func TestRestore_FindsWaitersByTheirRequest(t *testing.T) {
	l := newLog(t)
	token := l.acquire("a", "alice", "a1")
	first, second := l.wait("a", "bob", "b1"), l.wait("a", "carol", "c1")
	third := l.wait("a", "dave", "d1")
	l.restart()

	r := l.apply(lease.Acquire{Name: "a", Holder: "carol", RequestID: "c1", Wait: time.Second})
	if !r.Replayed || r.Waiter == nil || r.Waiter.Place != second {
		t.Errorf("carol's retry: got waiter %+v, want the same position %d", r.Waiter, second)
	}
	if r := l.apply(lease.Abandon{Name: "a", Holder: "bob", RequestID: "b1", Place: first, Reason: lease.NotBack}); r.Err != nil {
		t.Errorf("abandon: %v", r.Err)
	}
	if r := l.apply(lease.Release{Name: "a", Holder: "alice", Token: token}); r.Lease.Grant.Holder != "carol" || r.Lease.Waiters != 1 {
		t.Errorf("after the release: %+v, want it held by carol with dave waiting", r.Lease)
	}
	if w := l.table.Waiting("a", "dave", "d1"); w == nil || w.Place != third {
		t.Errorf("dave: got %+v, want place %d", w, third)
	}
}
