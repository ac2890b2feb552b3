package lease

// The size of the state is an estimate of the memory that its records occupy on the leader. It is
// derived from the records and is not part of the state hash or of a snapshot. Ended grants are not
// counted, because the table keeps at most [EndedKept] of them.
const (
	// leaseOverhead covers the record of a lease, its index entries and its deadline.
	leaseOverhead = 512
	// waiterOverhead covers the record of a waiter and part of the connection on which its client
	// waits. It is more than the size of a lease and a slot, so a grant to a waiter never increases
	// the size.
	waiterOverhead = 16 << 10
	// registerOverhead reserves room for a full history of writes, so only a longer value makes
	// an existing register grow.
	registerOverhead = 5 << 10

	// MaxGrowth is the maximum number of bytes that one command can add to the state.
	MaxGrowth = waiterOverhead + MaxNameLen + MaxHolderLen + MaxRequestIDLen + MaxValueLen
)

func (l *Lease) size() int64 {
	switch l.State() {
	case Held:
		return leaseOverhead + lengths(l.Name, l.Grant.Holder, l.Grant.RequestID, l.Grant.Value)
	case Cooling, Shared:
		return leaseOverhead + lengths(l.Name)
	}
	return 0
}

func (w *Waiter) size() int64 {
	return waiterOverhead + lengths(w.Name, w.Holder, w.RequestID, w.Value)
}

func (reg *Register) size() int64 {
	if reg == nil {
		return 0
	}
	return registerOverhead + lengths(reg.Name, reg.Value)
}

func lengths(fields ...string) (sum int64) {
	for _, s := range fields {
		sum += int64(len(s))
	}
	return sum
}

// Usage measures the contents of a table, or the amount that a command adds to them.
type Usage struct {
	Leases             int // includes the free slots that are reserved for waiters; see reserve.go
	Waiters, Registers int
	Bytes              int64 // estimated memory of the leases, waiters and registers
}

// Usage returns the current usage of the table.
func (t *Table) Usage() Usage {
	return Usage{t.Len() + t.reserved, t.Waiters(), t.Registers(), t.bytes + t.waiters.bytes}
}

// The growth methods return how much a command would increase the usage if it were applied now. They
// need not report a decrease.

func (Lead) growth(*Table) Usage      { return Usage{} }
func (RenewMany) growth(*Table) Usage { return Usage{} }
func (Release) growth(*Table) Usage   { return Usage{} }
func (Expire) growth(*Table) Usage    { return Usage{} }
func (Reopen) growth(*Table) Usage    { return Usage{} }
func (Abandon) growth(*Table) Usage   { return Usage{} }
func (Revoke) growth(*Table) Usage    { return Usage{} }
func (Admit) growth(*Table) Usage     { return Usage{} }

func (c Acquire) growth(t *Table) Usage {
	l, fields := t.Get(c.Name), lengths(c.Name, c.Holder, c.RequestID, c.Value)
	switch newLease, newWaiter := t.Adds(c); {
	case newLease && c.Slots != 0:
		suffix := SlotName("", sharingOf(l).lowestFree(c.Slots))
		added := Usage{Leases: 1, Bytes: leaseOverhead + fields + lengths(suffix)}
		if l == nil { // the first slot also adds the shared lease
			added.Leases, added.Bytes = 2, added.Bytes+leaseOverhead+lengths(c.Name)
		}
		return added
	case newLease:
		return Usage{Leases: 1, Bytes: leaseOverhead + fields}
	case newWaiter:
		return Usage{Leases: c.reserves(t, l), Waiters: 1, Bytes: waiterOverhead + fields}
	}
	if old := t.reclaimed(c); old != nil && !t.IsRetry(c) {
		return Usage{Bytes: lengths(c.RequestID, c.Value) - lengths(old.Grant.RequestID, old.Grant.Value)}
	}
	return Usage{}
}

func (c Renew) growth(t *Table) (added Usage) {
	if l := t.Get(c.Name); c.Value != nil && l.checkToken(c.Holder, c.Token) == nil {
		added.Bytes = lengths(*c.Value) - lengths(l.Grant.Value)
	}
	return added
}

func (c Write) growth(t *Table) (added Usage) {
	old := t.Register(c.Register)
	if old == nil {
		added.Registers = 1
	}
	added.Bytes = c.outcome(t, Entry{}).Register.size() - old.size()
	return added
}
