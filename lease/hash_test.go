package lease_test

import (
	"testing"
	"time"

	"leasehold/lease"
)

// Removing a record also removes its contribution to the hash. Waiters that joined a queue and left
// it do not affect the final hash.
func TestTable_Hash_IgnoresRemovedWaiters(t *testing.T) {
	run := func(more func(apply func(lease.Command))) uint64 {
		table, index := &lease.Table{}, uint64(0)
		apply := func(c lease.Command) {
			index++
			if r := table.Apply(lease.Entry{Index: index, Term: 1}, c); r.Err != nil {
				t.Fatalf("%#v: %v", c, r.Err)
			}
		}
		apply(lease.Acquire{Name: "a", Holder: "alice", RequestID: "r", LockDelay: time.Second})
		more(apply)
		index = 20
		apply(lease.Expire{Name: "a", Token: 1, Renewal: 1, Term: 1})
		apply(lease.Reopen{Name: "a", Token: 1})
		return table.Hash()
	}
	plain := run(func(func(lease.Command)) {})
	waited := run(func(apply func(lease.Command)) {
		apply(lease.Acquire{Name: "a", Holder: "bob", RequestID: "b", Wait: time.Second})
		apply(lease.Acquire{Name: "a", Holder: "carol", RequestID: "c", Wait: time.Second})
		apply(lease.Abandon{Name: "a", Holder: "bob", RequestID: "b", Place: 2})
		apply(lease.Abandon{Name: "a", Holder: "carol", RequestID: "c", Place: 3})
	})
	if waited != plain {
		t.Errorf("the hash is %x after two waiters joined and left, want %x as without them", waited, plain)
	}
}

// The state hash is a sum of record hashes, and it must change when two records exchange the values
// of a field. A weak record hash fails this test: with FNV, the sum is unchanged for one pair in
// twenty.
func TestTable_Hash_SeesFieldsSwapped(t *testing.T) {
	build := func(a, b int64) uint64 {
		table := &lease.Table{}
		table.Apply(lease.Entry{Index: 1, Term: 1, At: a}, lease.Acquire{Name: "a", Holder: "h", RequestID: "r"})
		table.Apply(lease.Entry{Index: 2, Term: 1, At: b}, lease.Acquire{Name: "b", Holder: "h", RequestID: "r"})
		table.Apply(lease.Entry{Index: 3, Term: 1}, lease.Lead{})
		return table.Hash()
	}
	for a := range int64(60) {
		for b := range a {
			if build(a, b) == build(b, a) {
				t.Fatalf("swapping the wall times %d and %d of two grants did not change the hash", a, b)
			}
		}
	}
}
