package lease

// Forecast predicts the [Usage] of a table after a sequence of commands, without changing the
// table. A leader uses it to enforce its limits on commands that it proposes together.
//
// It applies the commands to a scratch table, into which it first copies the records that each
// command can read. The table must not change while the forecast is in use.
type Forecast struct {
	table   *Table
	scratch Table
	usage   Usage // of the table, after the commands so far
	last    Entry // predicted for the latest command

	// What has been copied. A record is copied only once, because a command may have removed it.
	leases  map[string]uint64 // the place up to which the queue of each lease has been copied
	waiters map[*Waiter]bool
}

// Forecast starts a forecast at the current state, for commands in the term of the latest entry.
func (t *Table) Forecast() *Forecast {
	return &Forecast{table: t, usage: t.Usage(), last: t.applied, leases: map[string]uint64{}, waiters: map[*Waiter]bool{}}
}

// Usage returns what the table will contain after the commands that were added.
func (f *Forecast) Usage() Usage { return f.usage }

// Waiters returns how long the queue of a lease will be after the commands that were added.
func (f *Forecast) Waiters(name string) int {
	f.copyLease(name)
	if l := f.scratch.Get(name); l != nil {
		return l.Waiters
	}
	return 0
}

// Growth returns what c would add as the next command. No field is negative.
func (f *Forecast) Growth(c Command) Usage {
	f.copyRecords(c)
	return f.scratch.growth(c)
}

// Add makes c the next command.
func (f *Forecast) Add(c Command) {
	f.last.Index++
	if _, many := c.(RenewMany); many {
		return // it changes no size, and copying its leases would be expensive
	}
	f.copyRecords(c)
	before := f.scratch.Usage()
	f.scratch.Apply(f.last, c)
	after := f.scratch.Usage()
	f.usage.Leases += after.Leases - before.Leases
	f.usage.Waiters += after.Waiters - before.Waiters
	f.usage.Registers += after.Registers - before.Registers
	f.usage.Bytes += after.Bytes - before.Bytes
}

func (f *Forecast) copyRecords(c Command) {
	switch c := c.(type) {
	case Acquire:
		f.copyLease(c.Name)
		f.copyWaiter(f.table.waiters.find(c.request()))
		if e := f.table.ended.byRequest(c.Name, c.Holder, c.RequestID); e != nil && !f.scratch.knows(c) {
			copied := *e
			copied.Index = f.last.Index // the ring expects ends in the order of the log
			f.scratch.ended.add(&copied)
		}
	case Abandon:
		f.copyQueueHead(c.Name)
		f.copyWaiter(f.table.Waiting(c.Name, c.Holder, c.RequestID))
	case Renew:
		f.copyLease(c.Name)
	case Release:
		f.copyQueueHead(c.Name)
	case Expire:
		f.copyQueueHead(c.Name)
	case Revoke:
		f.copyQueueHead(c.Name)
	case Reopen:
		f.copyQueueHead(c.Name)
	case Write:
		f.copyLease(c.Lease)
		if reg := f.table.Register(c.Register); reg != nil && f.scratch.Register(c.Register) == nil {
			f.scratch.putRegister(reg)
		}
	}
}

func (f *Forecast) copyLease(name string) {
	if _, copied := f.leases[name]; copied {
		return
	}
	f.leases[name] = 0
	if l := f.table.Get(name); l != nil {
		f.scratch.put(l)
	}
}

// copyQueueHead copies a lease and one more waiter from the front of its queue. A command grants to
// at most one waiter, so the scratch table always has the waiter whose turn it is.
func (f *Forecast) copyQueueHead(name string) {
	f.copyLease(name)
	f.table.waiters.byPlace.Ascend(placeKey(name, f.leases[name]+1), func(_ string, w *Waiter) bool {
		if w.Name != name {
			return false
		}
		f.leases[name] = w.Place
		return !f.copyWaiter(w)
	})
}

// copyWaiter reports whether it has copied w, which may be nil.
func (f *Forecast) copyWaiter(w *Waiter) bool {
	if w == nil || f.waiters[w] {
		return false
	}
	f.waiters[w] = true
	f.scratch.waiters.add(w)
	return true
}
