package lease_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"leasehold/lease"
)

// A renewal cannot revive an expired grant, and the refusal says how the grant ended.
func TestTable_Renew_AfterExpiry(t *testing.T) {
	l := newLog(t)
	token := l.acquire("a", "alice", "r1")
	end := l.apply(lease.Expire{Name: "a", Token: token, Renewal: token, Term: 1})

	r := l.apply(lease.Renew{Name: "a", Holder: "alice", Token: token})
	wantErr(t, r, lease.ErrLost)
	if r.Ended == nil || r.Ended.How != lease.Expired || r.Ended.Index != end.Entry.Index {
		t.Errorf("ended: got %+v, want expired at %d", r.Ended, end.Entry.Index)
	}
	if l.table.Get("a").State() != lease.Free {
		t.Errorf("after the refused renewal the lease is %s, want free", l.table.Get("a").State())
	}
}

// A renewal does not modify the Grant that a caller obtained earlier.
func TestTable_Renew_LeavesTheOldGrantAlone(t *testing.T) {
	l := newLog(t)
	token := l.acquire("a", "alice", "r1")
	old := l.table.Get("a")
	before := *old.Grant
	value := "new"
	l.apply(lease.Renew{Name: "a", Holder: "alice", Token: token, TTL: time.Minute, Value: &value})
	value = "changed by the caller after the renewal"

	if *old.Grant != before {
		t.Errorf("the old grant became %+v, it was %+v", *old.Grant, before)
	}
	if got := l.table.Get("a").Grant.Value; got != "new" {
		t.Errorf("value: got %q, want %q", got, "new")
	}
}

// A grant records the term and wall time of its entry, and the wall time of its last renewal.
func TestTable_Acquire_RecordsTermAndTime(t *testing.T) {
	table := &lease.Table{}
	table.Apply(lease.Entry{Index: 7, Term: 2, At: 1111}, lease.Acquire{Name: "a", Holder: "h", RequestID: "r", TTL: time.Second})
	table.Apply(lease.Entry{Index: 9, Term: 3, At: 2222}, lease.Renew{Name: "a", Holder: "h", Token: 7})

	want := lease.Grant{
		Token: 7, Term: 2, Renewal: 9, Renewals: 1, Holder: "h", RequestID: "r",
		TTL: time.Second, Place: 7, Taken: true, GrantedAt: 1111, RenewedAt: 2222,
	}
	if got := *table.Get("a").Grant; got != want {
		t.Errorf("the grant is %+v, want %+v", got, want)
	}
}

// When the ring evicts an old ended grant of a lease, LastEnded still finds the newer one.
func TestTable_LastEnded_SurvivesOlderEndsOfTheName(t *testing.T) {
	l := newLog(t)
	first := l.acquire("a", "alice", "r1")
	l.apply(lease.Release{Name: "a", Holder: "alice", Token: first})
	second := l.acquire("a", "alice", "r2")
	l.apply(lease.Release{Name: "a", Holder: "alice", Token: second})
	l.churn(lease.EndedKept-1, "busy") // evicts the first ended grant, but not the second

	if got := l.table.LastEnded("a"); got == nil || got.Token != second {
		t.Fatalf("LastEnded: got %+v, want the grant of token %d", got, second)
	}
	wantErr(t, l.apply(lease.Acquire{Name: "a", Holder: "alice", RequestID: "r2"}), lease.ErrRequestEnded)
	l.churn(1, "busy")
	if got := l.table.LastEnded("a"); got != nil {
		t.Errorf("LastEnded: got %+v after %d newer grants ended, want nil", got, lease.EndedKept)
	}
}

// If a request ID is reused after the table has forgotten it, a retry refers to the new grant and
// not to the old one.
func TestTable_Acquire_ReusesForgottenRequestID(t *testing.T) {
	l := newLog(t)
	first := l.acquire("a", "alice", "r1")
	l.apply(lease.Release{Name: "a", Holder: "alice", Token: first})
	l.churn(lease.EndedKept, "busy")

	second := l.acquire("a", "alice", "r1")
	end := l.apply(lease.Release{Name: "a", Holder: "alice", Token: second})
	l.churn(lease.EndedKept-1, "busy")
	r := l.apply(lease.Acquire{Name: "a", Holder: "alice", RequestID: "r1"})
	wantErr(t, r, lease.ErrRequestEnded)
	if r.Ended.Token != second || r.Ended.Index != end.Entry.Index {
		t.Errorf("ended: got %+v, want token %d at index %d", r.Ended, second, end.Entry.Index)
	}
}

// Ascend lists leases in the byte order of their names, starting at the given name.
func TestTable_Ascend_StartsAtTheName(t *testing.T) {
	l := newLog(t)
	for _, name := range []string{"b", "a/b", "a", "a-b", "A", "a/b/c"} {
		l.acquire(name, "alice", "r1")
	}
	for _, tc := range []struct {
		from string
		want []string
	}{
		{"", []string{"A", "a", "a-b", "a/b", "a/b/c", "b"}},
		{"a/b", []string{"a/b", "a/b/c", "b"}},
		{"a/a", []string{"a/b", "a/b/c", "b"}},
		{"c", nil},
	} {
		var got []string
		for l := range l.table.Ascend(tc.from) {
			got = append(got, l.Name)
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("from %q: got %q, want %q", tc.from, got, tc.want)
		}
	}
}

// A caller may break out of an iteration over leases or ended grants.
func TestTable_LeaseAndEndedIteratorsStopEarly(t *testing.T) {
	l := newLog(t)
	l.churn(3, "a")
	l.acquire("b", "alice", "r1")
	l.acquire("c", "alice", "r1")
	seen := 0
	for range l.table.Ascend("") {
		seen++
		break
	}
	for range l.table.Ended() {
		seen++
		break
	}
	if seen != 2 {
		t.Errorf("the loops saw %d items, want one lease and one ended grant", seen)
	}
}

// State derives a lease's state from its fields. Both a nil lease and a lease with no grant and no
// lock delay are free.
func TestLease_State(t *testing.T) {
	var none *lease.Lease
	for _, tc := range []struct {
		lease *lease.Lease
		want  lease.State
	}{
		{none, lease.Free},
		{&lease.Lease{Name: "a"}, lease.Free},
		{&lease.Lease{Name: "a", Grant: &lease.Grant{Token: 1}}, lease.Held},
		{&lease.Lease{Name: "a", Cooldown: &lease.Cooldown{Token: 1}}, lease.Cooling},
	} {
		if got := tc.lease.State(); got != tc.want {
			t.Errorf("%+v: got %s, want %s", tc.lease, got, tc.want)
		}
	}
}

// A reclaim that names a token replaces only that grant. Without slots, the log does not store the token,
// so ResolveReclaim must reach the same decision.
func TestTable_Reclaim_EndsOnlyTheNamedGrant(t *testing.T) {
	const liveToken = 1
	for _, slots := range []int{0, 1} {
		for token, want := range map[uint64]bool{0: true, liveToken: true, liveToken + 1: false} {
			var table lease.Table
			c := lease.Acquire{Name: "a", Holder: "alice", RequestID: "old", TTL: time.Second, Slots: slots}
			table.Apply(lease.Entry{Index: liveToken, Term: 1}, c)
			c.RequestID, c.Reclaim, c.ReclaimToken = "new", true, token
			logged := table.ResolveReclaim(c)
			if slots == 0 {
				logged.ReclaimToken = 0
			}
			if r := table.Apply(lease.Entry{Index: 5, Term: 1}, logged); (r.Err == nil) != want {
				t.Errorf("with %d slots, the reclaim of token %d returned %v, want a new grant: %t", slots, token, r.Err, want)
			}
		}
	}
}

// A write that would be refused must not create its register.
func TestTable_RefuseFirstWrite(t *testing.T) {
	l := newLog(t)
	token := l.acquire("a", "alice", "r1")
	l.apply(lease.Release{Name: "a", Holder: "alice", Token: token})
	late := lease.Write{Register: "x", Token: token, Lease: "a"}
	r, refused := l.table.RefuseFirstWrite(late)
	if !refused || !errors.Is(r.Err, lease.ErrNotLive) || r.Events[0].Index != l.entry.Index || l.table.Register("x") != nil {
		t.Errorf("a late first write: got %+v (refused: %t), want ErrNotLive for the next index, and no register", r, refused)
	}
	valid := lease.Write{Register: "x", Token: token}
	if _, refused := l.table.RefuseFirstWrite(valid); refused {
		t.Error("a valid first write is refused")
	}
	l.apply(valid)
	if _, refused := l.table.RefuseFirstWrite(late); refused {
		t.Error("a write to an existing register is refused before the log, so the register cannot count it")
	}
}
