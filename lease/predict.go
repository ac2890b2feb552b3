package lease

// Before the leader proposes a command, it predicts some effects of that command, for example to enforce
// a limit. Nothing in this file changes the table.

// predictable is the part of a [Command] that serves these predictions. It consists of methods, and not
// of type switches, so that a new command does not compile without them.
type predictable interface {
	changes() string         // see ChangedBy
	copyRecords(f *Forecast) // see forecast.go
	growth(t *Table) Usage   // see size.go
	level() int              // see level.go
}

// ChangedBy returns the name of the lease whose grants c may start or end, or "" if there is no such
// lease. The grants of a lease include the grants of its slots.
func ChangedBy(c Command) string { return baseOf(c.changes()) }

func (Lead) changes() string      { return "" }
func (c Acquire) changes() string { return c.Name }
func (Renew) changes() string     { return "" }
func (RenewMany) changes() string { return "" }
func (c Release) changes() string { return c.Name }
func (c Expire) changes() string  { return c.Name }
func (c Reopen) changes() string  { return c.Name }
func (c Abandon) changes() string { return c.Name }
func (c Revoke) changes() string  { return c.Name }
func (Write) changes() string     { return "" }
func (c Admit) changes() string   { return c.Name }

// ResolveReclaim returns an acquire without a ReclaimToken that has the same effect as c,
// provided that the lease does not change before the acquire is applied. It returns an acquire with
// Slots unchanged.
func (t *Table) ResolveReclaim(c Acquire) Acquire {
	if c.Slots == 0 {
		c.Reclaim = c.reclaims(t.Get(c.Name))
		c.ReclaimToken = 0
	}
	return c
}

// Adds reports whether applying c now would add a lease to the table or a waiter to a queue. A
// retry or a reclaim adds neither.
func (t *Table) Adds(c Acquire) (newLease, newWaiter bool) {
	l := t.Get(c.Name)
	if t.IsRetry(c) || c.Reclaim && t.reclaimed(c) != nil {
		return false, false
	}
	newLease = l == nil || c.findsFreeSlot(l)
	return newLease, !newLease && c.Wait > 0
}

// reclaimed returns the lease or slot whose grant c may replace, or nil if there is none.
func (t *Table) reclaimed(c Acquire) *Lease {
	if l := t.Get(c.Name); c.reclaims(l) {
		return l
	}
	return t.reclaimedSlot(c)
}

// IsRetry reports whether c is a retry of a request that is granted, is queued or has ended.
func (t *Table) IsRetry(c Acquire) bool {
	return t.heldBy(t.Get(c.Name), c.request()) != nil || t.waiters.find(c.request()) != nil ||
		t.ended.byRequest(c.Name, c.Holder, c.RequestID) != nil
}
