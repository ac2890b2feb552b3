package lease

// The size of the state is an estimate of the memory that its records occupy on the leader. It is
// derived from the records, and enters neither the state hash nor a snapshot. Ended grants are not
// counted, because their number is fixed.
const (
	// leaseOverhead covers the record of a lease, its index entries and its deadline.
	leaseOverhead = 512
	// waiterOverhead also covers a part of the connection on which the client waits. It is at
	// least leaseOverhead, so a grant to a waiter never grows the state.
	waiterOverhead = 16 << 10
	// registerOverhead reserves room for a full history of writes, so only a longer value makes
	// an existing register grow.
	registerOverhead = 5 << 10

	// MaxGrowth is the most bytes that one command can add to the state.
	MaxGrowth = waiterOverhead + MaxNameLen + MaxHolderLen + MaxRequestIDLen + MaxValueLen
)

func (l *Lease) size() int64 {
	switch l.State() {
	case Held:
		return leaseOverhead + lengths(l.Name, l.Grant.Holder, l.Grant.RequestID, l.Grant.Value)
	case Cooling:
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

// Usage is what a state contains, or what a command adds to it.
type Usage struct {
	Leases, Waiters, Registers int
	Bytes                      int64 // estimated memory of all three
}

// Usage returns what the table contains.
func (t *Table) Usage() Usage {
	return Usage{t.Len(), t.Waiters(), t.Registers(), t.bytes + t.waiters.bytes}
}

// growth returns what c would add to the table if it were applied now. What c would remove is not
// reported, so no field is negative.
func (t *Table) growth(c Command) (more Usage) {
	switch c := c.(type) {
	case Acquire:
		l, fields := t.Get(c.Name), lengths(c.Name, c.Holder, c.RequestID, c.Value)
		switch newLease, newWaiter := t.Adds(c); {
		case newLease:
			more = Usage{Leases: 1, Bytes: leaseOverhead + fields}
		case newWaiter:
			more = Usage{Waiters: 1, Bytes: waiterOverhead + fields}
		case c.reclaims(l) && !t.knows(c):
			more.Bytes = leaseOverhead + fields - l.size()
		}
	case Renew:
		if l := t.Get(c.Name); c.Value != nil && l.authorize(c.Holder, c.Token) == nil {
			more.Bytes = lengths(*c.Value) - lengths(l.Grant.Value)
		}
	case Write:
		old := t.Register(c.Register)
		if old == nil {
			more.Registers = 1
		}
		more.Bytes = c.outcome(t, Entry{}).Register.size() - old.size()
	}
	more.Bytes = max(more.Bytes, 0)
	return more
}
