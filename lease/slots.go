package lease

import (
	"fmt"
	"iter"
	"math/bits"
	"strconv"
	"strings"
)

// Slots turn a lease into a semaphore or a reader/writer lock. You can skip this file until you know
// exclusive leases.
//
// An acquire of NAME with Slots set to N gets the lowest free one of the leases NAME~1 to NAME~N.
// Such a slot is an ordinary lease with its own holder, token, TTL and lock delay, but it has no
// queue. While any slot is occupied (held or cooling), NAME itself is in the state Shared, so it
// cannot be granted exclusively. While NAME is held or cooling, no slot can be granted.
//
// All requests wait in the queue of NAME, strictly in order, so readers cannot overtake a writer. An
// entry still makes at most one grant, because its index is the token. If the next waiter fits too,
// the entry sets Sharing.Ready, and the leader proposes an Admit for that waiter.

const (
	// MaxSlots is the largest number of slots that a lease can have.
	MaxSlots = 1024
	// maxSharedNameLen leaves room for the suffix of the highest slot.
	maxSharedNameLen = MaxNameLen - len("~1024")
)

// Sharing is the state of a lease that has occupied slots. A Sharing in the table is immutable.
type Sharing struct {
	// Generation is the [Grant.Generation] of all slots that are held, or 0 if none is held.
	Generation uint64
	// Held is the number of slots that are held.
	Held int
	// Occupied has one bit for each slot that is held or cooling. Slot 1 is the lowest bit.
	Occupied [MaxSlots / 64]uint64
	// Ready is 0 unless a slot is free for the first waiter. It is then the index of the latest entry
	// that changed the slots or removed a waiter.
	Ready uint64
}

func (s *Sharing) has(slot int) bool { return s.Occupied[(slot-1)/64]>>((slot-1)%64)&1 == 1 }
func (s *Sharing) flip(slot int)     { s.Occupied[(slot-1)/64] ^= 1 << ((slot - 1) % 64) }
func (s *Sharing) isEmpty() bool     { return s.Occupied == Sharing{}.Occupied }

// lowestFree returns the lowest free one of the slots 1 to limit, or 0 if there is none.
func (s *Sharing) lowestFree(limit int) int {
	for i, word := range s.Occupied {
		if slot := 64*i + bits.TrailingZeros64(^word) + 1; ^word != 0 && slot <= limit {
			return slot
		}
	}
	return 0
}

// sharingOf returns a copy of the Sharing of l, which is empty unless l is shared.
func sharingOf(l *Lease) *Sharing {
	if l.State() != Shared {
		return new(Sharing)
	}
	return new(*l.Sharing)
}

// SlotName returns the name of a slot of the named lease.
func SlotName(name string, slot int) string { return name + "~" + strconv.Itoa(slot) }

// SplitSlot is the inverse of [SlotName]. For any other name, it returns that name and 0.
func SplitSlot(name string) (base string, slot int) {
	base, number, hasSuffix := strings.Cut(name, "~")
	if !hasSuffix {
		return name, 0
	}
	slot, _ = strconv.Atoi(number)
	if slot < 1 || slot > MaxSlots || strconv.Itoa(slot) != number {
		return name, 0
	}
	return base, slot
}

// baseOf returns the lease that a slot belongs to. For any other name, it returns that name.
func baseOf(name string) string {
	base, _ := SplitSlot(name)
	return base
}

// CheckNameOrSlot is like [CheckName], but also accepts the name of a slot.
func CheckNameOrSlot(name string) error {
	base, slot := SplitSlot(name)
	switch {
	case slot != 0:
		return checkSharedName(base)
	case strings.Contains(name, "~"):
		return &FieldError{"name", fmt.Sprintf("has an invalid slot; \"~\" must be followed by a number from 1 to %d without leading zeros", MaxSlots)}
	}
	return CheckName(name)
}

func checkSharedName(name string) error {
	if len(name) > maxSharedNameLen {
		return &FieldError{"name", fmt.Sprintf("is %d bytes long; the name of a lease with slots has at most %d bytes", len(name), maxSharedNameLen)}
	}
	return CheckName(name)
}

func (c Acquire) checkSlots() error {
	switch {
	case c.Slots == 0:
		return nil
	case c.Slots < 0 || c.Slots > MaxSlots:
		return &FieldError{"slots", fmt.Sprintf("is %d, but must be from 1 to %d", c.Slots, MaxSlots)}
	}
	return checkSharedName(c.Name)
}

// involvesSlots reports whether c requests a slot, meets occupied slots, or repeats a request that
// waits for a slot. l is the lease that c names.
func (t *Table) involvesSlots(c Acquire, l *Lease) bool {
	if c.Slots != 0 || l.State() == Shared {
		return true
	}
	if l == nil || l.Waiters == 0 {
		return false
	}
	w := t.waiters.find(c.request())
	return w != nil && w.Slots != 0
}

// applyWithSlots is Acquire.apply for a command that involves slots.
func (c Acquire) applyWithSlots(t *Table, e Entry, l *Lease) Result {
	r := Result{Name: c.Name, Lease: l}
	own, queued := t.heldBy(l, c.request()), t.waiters.find(c.request())
	ended := t.ended.byRequest(c.Name, c.Holder, c.RequestID)
	switch {
	case own != nil && !c.accepts(own.Name), queued != nil && queued.Slots != c.Slots:
		// Without this case, a writer that reuses a request ID could be given a reader's grant.
		return r.refuse(e, refusal{err: ErrOtherSlots, requester: c.Holder})
	case own != nil:
		return Result{Name: own.Name, Lease: own, Replayed: true}
	case queued != nil:
		r.Waiter, r.Replayed = queued, true
		return r
	case ended != nil:
		return r.refuseEnded(e, ended)
	}

	w := c.waiter(e)
	switch old := t.reclaimedSlot(c); {
	case old != nil:
		r = t.end(e, Result{Name: old.Name, Lease: old}, Reclaimed)
		return t.grantAs(e, r, old.Name, w, 0, old.Grant.Generation)
	case c.findsFreeSlot(l):
		s := sharingOf(l)
		r.Name, r.Lease = SlotName(c.Name, s.lowestFree(c.Slots)), nil
		return t.grantSlot(e, r, s, w, 0)
	case c.Wait > 0:
		return t.enqueue(e, r, c)
	case l.Cooldown != nil:
		return r.refuse(e, refusal{err: ErrCooling, requester: c.Holder, explainedBy: l.Cooldown.Since})
	case l.Grant != nil:
		return r.refuse(e, refusal{err: ErrHeld, requester: c.Holder, explainedBy: l.Grant.Token})
	}
	r = r.refuse(e, refusal{err: ErrHeld, requester: c.Holder})
	r.Events[0].Shared = true
	return r.explain(t.whyNoSlot(c, l.Sharing))
}

// accepts reports whether the named lease or slot is one that c asks for.
func (c Acquire) accepts(name string) bool {
	_, slot := SplitSlot(name)
	return slot <= c.Slots && (slot == 0) == (c.Slots == 0)
}

// findsFreeSlot reports whether c can get a slot of l without overtaking a waiter.
func (c Acquire) findsFreeSlot(l *Lease) bool {
	return l == nil && c.Slots > 0 || l.State() == Shared && l.Waiters == 0 && l.Sharing.lowestFree(c.Slots) != 0
}

// heldBy returns l or the slot of l that is granted to a request, or nil if there is none.
func (t *Table) heldBy(l *Lease, q request) *Lease {
	if l.HeldBy(q.holder, q.id) {
		return l
	}
	if l.State() == Shared {
		for name := range t.requests.withPrefix(q.id, l.Name+"~") {
			if slot := t.Get(name); slot.Grant.Holder == q.holder {
				return slot
			}
		}
	}
	return nil
}

// slotsOf iterates over the occupied ones of a lease's slots 1 to limit, lowest first.
func (t *Table) slotsOf(name string, limit int) iter.Seq[*Lease] {
	return func(yield func(*Lease) bool) {
		s := sharingOf(t.Get(name))
		for slot := 1; slot <= min(limit, MaxSlots); slot++ {
			if !s.has(slot) {
				continue
			}
			// The scratch table of a Forecast contains only some of the slots.
			if l := t.Get(SlotName(name, slot)); l != nil && !yield(l) {
				return
			}
		}
	}
}

// reclaimedSlot returns the lowest slot whose grant c may replace, or nil if there is none.
func (t *Table) reclaimedSlot(c Acquire) *Lease {
	if c.Reclaim {
		for l := range t.slotsOf(c.Name, c.Slots) {
			if c.reclaims(l) {
				return l
			}
		}
	}
	return nil
}

// isSlot reports whether name is an occupied slot.
func (t *Table) isSlot(name string) bool {
	base, slot := SplitSlot(name)
	return slot != 0 && t.Get(base).State() == Shared && t.Get(base).Sharing.has(slot)
}

// leaveSlot follows an entry that has ended the grant of the slot r.Name, its lock delay, or both.
// r.Lease is the slot's next state: cooling, or nil if the slot is free.
func (t *Table) leaveSlot(e Entry, r Result) Result {
	name, slot := SplitSlot(r.Name)
	l := t.Get(name)
	s := sharingOf(l)
	if r.Ended != nil {
		if s.Held--; s.Held == 0 {
			s.Generation = 0 // Otherwise a cooling slot could carry a generation across a restore.
		}
	}
	if r.Lease != nil {
		return t.putShared(e, r, name, s, l.Waiters)
	}
	s.flip(slot)
	t.put(&Lease{Name: r.Name})
	return t.admit(e, r, name, s, l.Waiters)
}

// apply grants a slot to the first waiter, unless the command is outdated.
func (c Admit) apply(t *Table, e Entry) Result {
	l := t.Get(c.Name)
	r := Result{Name: c.Name, Lease: l}
	if l.State() != Shared || !t.firstFits(c.Name, l.Sharing) {
		return r.refuse(e, refusal{err: ErrNotReady})
	}
	return t.admit(e, r, c.Name, sharingOf(l), l.Waiters)
}

// firstFits reports whether a slot is free for the first waiter of a lease.
func (t *Table) firstFits(name string, s *Sharing) bool {
	w := t.waiters.first(name)
	return w != nil && s.lowestFree(w.Slots) != 0
}

// admit stores the next state of a lease that is neither held nor cooling, and whose slots are s. It
// first grants the lease or a slot to the first waiter, if that is possible.
func (t *Table) admit(e Entry, r Result, name string, s *Sharing, waiters int) Result {
	switch w := t.waiters.first(name); {
	case t.firstFits(name, s):
		t.dequeue(w)
		return t.grantSlot(e, r, s, w, waiters-1)
	case !s.isEmpty():
		return t.putShared(e, r, name, s, waiters)
	case w != nil:
		t.dequeue(w)
		return t.grantAs(e, r, name, w, waiters-1, 0)
	}
	free := &Lease{Name: name}
	t.put(free)
	return r.with(free)
}

// grantSlot grants the lowest free slot of s to w. It modifies s and stores it.
func (t *Table) grantSlot(e Entry, r Result, s *Sharing, w *Waiter, waiters int) Result {
	slot := s.lowestFree(w.Slots)
	s.flip(slot)
	if s.Held++; s.Held == 1 {
		s.Generation = e.Index
	}
	r = t.putShared(e, r, w.Name, s, waiters)
	return t.grantAs(e, r, SlotName(w.Name, slot), w, 0, s.Generation)
}

// grantAs grants a lease or slot, whose name may differ from r.Name, to w. The argument waiters is the
// number of waiters that remain in the queue of that name.
func (t *Table) grantAs(e Entry, r Result, name string, w *Waiter, waiters int, generation uint64) Result {
	g := w.newGrant(e)
	g.Generation = generation
	g.Taken = true
	return t.putGranted(e, r, &Lease{Name: name, Grant: g, Waiters: waiters})
}

// putShared stores a lease that has occupied slots. It sets s.Ready, and s must not change afterwards.
func (t *Table) putShared(e Entry, r Result, name string, s *Sharing, waiters int) Result {
	s.Ready = 0
	if t.firstFits(name, s) {
		s.Ready = e.Index
	}
	l := &Lease{Name: name, Sharing: s, Waiters: waiters}
	t.put(l)
	return r.with(l)
}

// For returns r with the Name and Lease of one of r.Others. If r.Others has no lease with that name,
// For returns r unchanged.
func (r Result) For(name string) Result {
	for _, l := range r.Others {
		if l.Name == name {
			r.Name, r.Others = name, nil
			return r.with(l)
		}
	}
	return r
}
