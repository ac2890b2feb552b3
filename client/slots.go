package client

import (
	"context"
	"errors"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// Shared is the value of [AcquireOptions.Slots] for a reader. A writer sets no Slots.
const Shared = lease.MaxSlots

// Slot returns the number of the slot that the lease occupies, or 0 if the lease is exclusive.
func (l *Lease) Slot() int {
	_, slot := lease.SplitSlot(l.Name())
	return slot
}

// Generation returns the number that a resource checks in place of the token, if readers and writers
// have that resource in common. All simultaneous holders of slots have the same generation, and the
// generation of an exclusive lease is its token. Like Token, Generation panics on a nil Lease.
func (l *Lease) Generation() uint64 { return l.generation }

// baseName returns the lease that a slot belongs to. For any other name, it returns that name.
func baseName(name string) string {
	base, _ := lease.SplitSlot(name)
	return base
}

// asksFor reports whether a request may be granted the named lease or slot.
func asksFor(a wire.AcquireRequest, name string) bool {
	if a.Slots == 0 {
		return name == a.Name
	}
	base, slot := lease.SplitSlot(name)
	return base == a.Name && slot >= 1 && slot <= a.Slots
}

// slotsOf reads the slots of a lease that are not free. The timeout of the call begins at until, if
// that time is in the future.
func (api *API) slotsOf(ctx context.Context, name string, until time.Time) (slots []wire.Lease, err error) {
	for page, err := range api.leasePages(ctx, LeasesQuery{Prefix: name + "~"}, until) {
		if err != nil {
			return nil, err
		}
		slots = append(slots, page.Leases...)
	}
	return slots, nil
}

// reclaimSlot is [API.reclaim] for a request with slots. A refusal cannot reveal the token of the older
// grant, because an ordinary acquire would just get another slot. So reclaimSlot reads the slots, and
// names the token of the holder's lowest slot.
func (api *API) reclaimSlot(ctx context.Context, a wire.AcquireRequest, wait time.Duration, state *waitState) (wire.Grant, error) {
	until := time.Now().Add(wait)
	slots, err := api.slotsOf(ctx, a.Name, until)
	if e, ok := errors.AsType[*Error](err); ok {
		e.RequestID = a.RequestID
	}
	if err != nil {
		return wire.Grant{}, err
	}
	if wait > 0 {
		wait = max(time.Until(until).Truncate(time.Millisecond), time.Millisecond)
		a.WaitMillis = waitMillis(wait)
	}
	lowest := a.Slots + 1
	for _, l := range slots {
		if _, slot := lease.SplitSlot(l.Name); l.Holder == a.Holder && slot < lowest {
			lowest, a.ReclaimToken = slot, l.Token
		}
	}
	a.Reclaim = a.ReclaimToken != 0
	return api.acquire(ctx, a, wait, state)
}
