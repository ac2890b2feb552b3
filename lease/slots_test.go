package lease_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"leasehold/lease"
)

// The other tests use a few slots, which fit into the first word of Sharing.Occupied.
func TestTable_Slots_UpToTheLimit(t *testing.T) {
	table, index := &lease.Table{}, uint64(0)
	acquire := func(holder string, reclaim bool) lease.Result {
		index++
		c := lease.Acquire{Name: "db", Holder: holder, RequestID: fmt.Sprint(index), TTL: time.Second, Slots: lease.MaxSlots, Reclaim: reclaim}
		return table.Apply(lease.Entry{Index: index, Term: 1}, c)
	}
	for slot := 1; slot <= lease.MaxSlots; slot++ {
		// The reclaim must find the slot while it is the highest that is occupied.
		for _, reclaim := range []bool{false, true} {
			if r := acquire(fmt.Sprint("holder-", slot), reclaim); r.Err != nil || r.Name != lease.SlotName("db", slot) {
				t.Fatalf("holder %d (reclaim: %t) got %s and the error %v, want slot %d", slot, reclaim, r.Name, r.Err, slot)
			}
		}
	}
	if r := acquire("late", false); !errors.Is(r.Err, lease.ErrHeld) {
		t.Errorf("with all slots in use, an acquire got %s and the error %v, want ErrHeld", r.Name, r.Err)
	}
	checkRebuilds(t, table)
}

// A request ID may be used by several holders, and a retry must find the slot of its own holder.
func TestTable_Slots_RetryWithASharedRequestID(t *testing.T) {
	l := newLog(t)
	for _, isRetry := range []bool{false, true} {
		for i, holder := range []string{"alice", "bob", "carol"} {
			r := l.apply(lease.Acquire{Name: "db", Holder: holder, RequestID: "same", TTL: time.Second, Slots: 5})
			if want := lease.SlotName("db", i+1); r.Name != want || r.Replayed != isRetry {
				t.Errorf("%s got %s (replayed: %t), want %s (replayed: %t)", holder, r.Name, r.Replayed, want, isRetry)
			}
		}
	}
}

// The first command that older versions do not understand raises the level, even if it is refused.
func TestTable_Level(t *testing.T) {
	exclusive := lease.Acquire{Name: "db", Holder: "alice", RequestID: "a", TTL: time.Second}
	slot := lease.Acquire{Name: "db", Holder: "bob", RequestID: "b", TTL: time.Second, Slots: 2}
	l := newLog(t)
	l.apply(exclusive)
	if stored := l.table.Snapshot().Level; stored != 0 || l.table.Level() != 1 {
		t.Errorf("without slots, the level is %d and is stored as %d, want 1 and 0", l.table.Level(), stored)
	}
	for _, c := range []lease.Command{slot, exclusive} {
		l.apply(c)
		if got := l.table.Level(); got != 2 {
			t.Errorf("after %+v the level is %d, want 2", c, got)
		}
	}
}

func TestSlots_Names(t *testing.T) {
	longest := strings.Repeat("n", 250)
	for _, test := range []struct {
		text                   string
		isNameOrSlot, isPrefix bool
	}{
		{"db", true, true},
		{"db~1", true, true},
		{"db~1024", true, true},
		{longest + "~1024", true, true},
		{longest + "nnnnn", true, true},
		{"jobs/", false, true},
		{"db~", false, true},
		{"db~0", false, false},
		{"db~01", false, false},
		{"db~1025", false, false},
		{"db~1~1", false, false},
		{"a b~1", false, false},
		{"jobs//", false, false},
		{longest + "n~1", false, false},
	} {
		if err := lease.CheckNameOrSlot(test.text); (err == nil) != test.isNameOrSlot {
			t.Errorf("CheckNameOrSlot(%q) returned %v, want valid: %t", test.text, err, test.isNameOrSlot)
		}
		if err := lease.CheckPrefix(test.text); (err == nil) != test.isPrefix {
			t.Errorf("CheckPrefix(%q) returned %v, want valid: %t", test.text, err, test.isPrefix)
		}
	}
	if err := lease.CheckName("db~1"); err == nil || !strings.Contains(err.Error(), "acquire db with slots") {
		t.Errorf("CheckName of a slot returned %v, want advice on how to get a slot", err)
	}
}
