package lease

import (
	"iter"
	"slices"

	"github.com/tidwall/btree"
)

// WritesKept is how many writes a register remembers.
const WritesKept = 16

// Register is a protected resource that is built in: a value that refuses writers with a
// stale token. Unlike a lease it is never removed. A Register in the table is never
// changed: a write puts a new one in its place.
type Register struct {
	Name, Value string
	// HighestToken is the highest that came with an accepted write, 0 if none
	// had one.
	HighestToken uint64
	// Accepted and Refused count the writes.
	Accepted, Refused uint64
	// Writes are the latest of both, oldest first, at most WritesKept.
	Writes []RegisterWrite
}

// RegisterWrite is one attempt to write to a register.
type RegisterWrite struct {
	Index   uint64 // of its entry
	At      int64  // wall-clock milliseconds of that entry
	Token   uint64 // 0 if it had none, which makes it unfenced
	Lease   string // empty if it named none
	Verdict Verdict
}

// Verdict on a write.
type Verdict string

// The verdicts.
const (
	Accepted   Verdict = "accepted"
	StaleToken Verdict = "stale_token" // a higher token has been seen
	NotLive    Verdict = "not_live"    // its token was not the live one of the lease
)

// apply accepts or refuses a write. The two rules, both of which hold for a write that names
// a lease, answer different questions:
//
//   - the token is not lower than any that was accepted before: nobody who came
//     later has written. This is all that a resource outside can check.
//   - the token is live: at this entry its holder holds the lease. Only a
//     resource inside the same log can know.
func (c Write) apply(t *Table, e Entry) Result {
	r := c.outcome(t, e)
	t.putRegister(r.Register)
	return r
}

// outcome returns the result that c has at entry e, without changing the table.
func (c Write) outcome(t *Table, e Entry) Result {
	old, _ := t.registers.Get(c.Register)
	if old == nil {
		old = &Register{Name: c.Register}
	}
	reg, r := *old, Result{}
	write := RegisterWrite{Index: e.Index, At: e.At, Token: c.Token, Lease: c.Lease, Verdict: Accepted}
	ev := Event{
		Index: e.Index, Term: e.Term, At: e.At, Kind: KindWritten,
		Name: c.Register, Register: true, Token: c.Token,
	}

	switch {
	case c.Token != 0 && c.Token < reg.HighestToken:
		write.Verdict, r.Err, ev.Other = StaleToken, ErrStaleToken, reg.HighestToken
	case c.Lease != "" && t.Get(c.Lease).Live(c.Token) == nil:
		write.Verdict, r.Err = NotLive, ErrNotLive
		if ended := t.ended.byToken(c.Token); ended != nil && ended.Name == c.Lease {
			r.Ended, ev.Other = ended, ended.Index
		}
	}
	if r.Err != nil {
		reg.Refused++
		ev.Kind, ev.Cause = KindRefused, r.Err
	} else {
		reg.Accepted++
		reg.Value, reg.HighestToken = c.Value, max(reg.HighestToken, c.Token)
	}
	kept := old.Writes[max(0, len(old.Writes)+1-WritesKept):]
	reg.Writes = append(slices.Clone(kept), write)

	r.Register, r.Events = &reg, []Event{ev}
	return r
}

// RefuseFirstWrite returns the refusal that c would get if its register does not exist yet and its
// token is not live. Applying c would create the register all the same, and old logs rely on that. So
// the leader responds with this result, at the latest entry, instead of proposing c.
func (t *Table) RefuseFirstWrite(c Write) (r Result, refused bool) {
	if t.Register(c.Register) != nil {
		return Result{}, false
	}
	r = c.outcome(t, Entry{Index: t.applied.Index + 1})
	r.Entry, r.Register = t.applied, &Register{Name: c.Register}
	return r, r.Err != nil
}

func (t *Table) putRegister(reg *Register) {
	old, replaced := t.registers.Set(reg.Name, reg)
	if replaced {
		t.hash.remove(old)
	}
	t.bytes += reg.size() - old.size()
	t.hash.add(reg)
}

// Register returns the register of that name, nil if it was never written to.
// The caller must not change it.
func (t *Table) Register(name string) *Register {
	reg, _ := t.registers.Get(name)
	return reg
}

// Registers is the number of registers.
func (t *Table) Registers() int { return t.registers.Len() }

func allRegisters(m *btree.Map[string, *Register]) iter.Seq[*Register] {
	return func(yield func(*Register) bool) {
		m.Scan(func(_ string, reg *Register) bool { return yield(reg) })
	}
}
