package lease

import (
	"maps"
	"math/bits"
	"slices"
)

// A grant to a waiter cannot be refused, because it happens in the entry of a release or an expiry.
// But a slot that is granted to a waiter can add a lease to the table. [Usage] therefore counts that
// lease from the moment at which the waiter joins the queue, when the leader can still refuse it.
// These reservations are derived from the queues, and are not part of the replicated state.

// demand describes the waiters of one lease that request a slot.
type demand struct {
	waiters  map[int]int // number of waiters for each value of [Waiter.Slots]; never nil
	reserved int         // this lease's share of Table.reserved
}

// fillable returns the highest number of free slots of l that the waiters can hold at the same time.
// For example, any number of waiters for a full semaphore fill no additional slot.
func fillable(l *Lease, waiters map[int]int) (slots int) {
	s := sharingOf(l)
	for _, limit := range slices.Sorted(maps.Keys(waiters)) {
		slots = min(slots+waiters[limit], s.countFree(limit))
	}
	return slots
}

// countFree returns how many of the slots 1 to limit are free.
func (s *Sharing) countFree(limit int) (free int) {
	for i, word := range s.Occupied {
		width := min(max(limit-64*i, 0), 64)
		free += bits.OnesCount64(^word & (1<<width - 1))
	}
	return free
}

// addDemand records that w has joined (n is 1) or left (n is -1) its queue. The caller must then
// call reserve, which put does.
func (t *Table) addDemand(w *Waiter, n int) {
	if w.Slots == 0 {
		return
	}
	d := t.demandOf(w.Name)
	if d.waiters[w.Slots] += n; d.waiters[w.Slots] == 0 {
		delete(d.waiters, w.Slots)
	}
}

// demandOf returns the demand for a lease, and creates it if necessary.
func (t *Table) demandOf(name string) *demand {
	if t.demands == nil {
		t.demands = make(map[string]*demand)
	}
	if t.demands[name] == nil {
		t.demands[name] = &demand{waiters: make(map[int]int)}
	}
	return t.demands[name]
}

// reserve updates the reservation of l after its slots or its waiters have changed.
func (t *Table) reserve(l *Lease) {
	d := t.demands[l.Name]
	if d == nil {
		return
	}
	t.reserved -= d.reserved
	d.reserved = fillable(l, d.waiters)
	t.reserved += d.reserved
	if len(d.waiters) == 0 {
		delete(t.demands, l.Name)
	}
}

// reserves returns how many more slots are reserved if c joins the queue of l.
func (c Acquire) reserves(t *Table, l *Lease) int {
	waiters := make(map[int]int)
	if d := t.demands[c.Name]; d != nil {
		maps.Copy(waiters, d.waiters)
	}
	before := fillable(l, waiters)
	waiters[c.Slots]++
	return fillable(l, waiters) - before
}
