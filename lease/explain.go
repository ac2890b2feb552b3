package lease

import (
	"fmt"
	"strings"
)

// The functions in this file write the [Event.Detail] of a refusal. They only read the table, and
// never influence the outcome of a command.

// explain sets the Detail of the refusal, which is the last event of r.
func (r Result) explain(detail string) Result {
	r.Events[len(r.Events)-1].Detail = detail
	return r
}

// whyNoSlot explains why c cannot be granted while the slots s are in use.
func (t *Table) whyNoSlot(c Acquire, s *Sharing) string {
	if s.lowestFree(c.Slots) != 0 {
		if w := t.waiters.first(c.Name); w != nil && w.Slots == 0 {
			return fmt.Sprintf("a slot is free, but this request cannot overtake the writer %s, which waits until no slots are in use", w.Holder)
		}
		return "a slot is free, but this request cannot overtake the earlier requests in the queue"
	}
	why := fmt.Sprintf("with a limit of %d, all slots are in use", c.Slots)
	if c.Slots == 0 {
		why = "this request needs the whole lease, but slots are in use"
	}
	if cooling := MaxSlots - s.countFree(MaxSlots) - s.Held; cooling > 0 {
		return fmt.Sprintf("%s (%d held, %d cooling in a lock delay)", why, s.Held, cooling)
	}
	return fmt.Sprintf("%s (%d held)", why, s.Held)
}

// liveAmong returns the lease or slot that is held with the token, among the named lease and its
// slots. It returns nil if there is none.
func (t *Table) liveAmong(name string, token uint64) *Lease {
	if l := t.Get(name); l.Live(token) != nil {
		return l
	}
	for l := range t.Ascend(name + "~") { // faster than slotsOf
		if !strings.HasPrefix(l.Name, name+"~") {
			break
		}
		if l.Live(token) != nil {
			return l
		}
	}
	return nil
}

// whyWrongName explains that a token, which is not live under the given name, is live under another
// name of the same lease. It returns "" if that is not so.
func (t *Table) whyWrongName(name string, token uint64) string {
	if l := t.liveAmong(baseOf(name), token); l != nil {
		return fmt.Sprintf("token %d belongs to %s, which is still held, and not to %s", token, l.Name, name)
	}
	return ""
}

// whySharedRegister extends the usual explanation of a refused write, if the writer belongs to the
// current generation of a shared lease. It returns "" for any other writer. If c names no lease, the
// lease is taken from the write that raised the mark, as long as reg remembers that write.
func (t *Table) whySharedRegister(c Write, reg *Register, usual string) string {
	name := baseOf(c.Lease)
	for _, w := range reg.Writes {
		if name == "" && w.Verdict == Accepted && w.Token == reg.HighestToken {
			name = baseOf(w.Lease)
		}
	}
	if ended := t.ended.byToken(c.Token); ended != nil && ended.Name == c.Lease {
		return ""
	}
	generation := sharingOf(t.Get(name)).Generation
	if generation == 0 || c.Token != generation && t.liveAmong(name, c.Token) == nil {
		return ""
	}
	return fmt.Sprintf("%s; holders that share a register must all send their generation and no lease, because a write that names a slot "+
		"needs that slot's token, which makes the other holders of %s stale until all its slots have been free", usual, name)
}
