package lease_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"leasehold/lease"
)

// model is a second implementation of the table, written from the specification alone. It uses
// plain maps and slices, and linear searches.
type model struct {
	held      map[string]lease.Grant
	cooling   map[string]lease.Cooldown
	queues    map[string][]lease.Waiter // in queue order
	registers map[string]lease.Register // with their complete history of writes
	ended     []lease.Ended             // every grant that has ended, oldest first
	cluster   string
}

func newModel() *model {
	return &model{
		held: map[string]lease.Grant{}, cooling: map[string]lease.Cooldown{},
		queues: map[string][]lease.Waiter{}, registers: map[string]lease.Register{},
	}
}

// verdict is the result that the model expects for an entry.
type verdict struct {
	err               error
	replayed, already bool
	ended             uint64 // token of the ended grant in the result, 0 if none
	place             uint64 // Place of the waiter in the result, 0 if none
	events            string // kinds of the events, in order
}

func refusal(err error) verdict { return verdict{err: err, events: "refused"} }

// findEnded returns the newest match among the last 1,024 ended grants.
func (m *model) findEnded(match func(lease.Ended) bool) (lease.Ended, bool) {
	for i := len(m.ended) - 1; i >= 0 && i >= len(m.ended)-1024; i-- {
		if match(m.ended[i]) {
			return m.ended[i], true
		}
	}
	return lease.Ended{}, false
}

// waiting returns the position of the request in the lease's queue, or -1.
func (m *model) waiting(name, holder, id string) int {
	return slices.IndexFunc(m.queues[name], func(w lease.Waiter) bool { return w.Holder == holder && w.RequestID == id })
}

func (m *model) end(e lease.Entry, name string, how lease.How, reason string) verdict {
	g := m.held[name]
	m.ended = append(m.ended, lease.Ended{
		Name: name, Token: g.Token, Holder: g.Holder, RequestID: g.RequestID,
		How: how, Reason: reason, Index: e.Index, At: e.At,
	})
	delete(m.held, name)
	return verdict{ended: g.Token, events: string(how)}
}

// forceEnd ends a grant by an expiry or a revoke, and starts its lock delay if it has one.
func (m *model) forceEnd(e lease.Entry, name string, how lease.How, reason string) verdict {
	g := m.held[name]
	v := m.end(e, name, how, reason)
	if g.LockDelay == 0 {
		return m.next(e, name, v)
	}
	m.cooling[name] = lease.Cooldown{Token: g.Token, Since: e.Index, Delay: g.LockDelay, At: e.At}
	v.events += " cooling"
	return v
}

func base(name string) string {
	name, _, _ = strings.Cut(name, "~")
	return name
}

// occupied lists the lease and those of its slots that are held or cooling.
func (m *model) occupied(name string) []string {
	all := slices.AppendSeq(slices.Collect(maps.Keys(m.held)), maps.Keys(m.cooling))
	return slices.DeleteFunc(all, func(other string) bool { return base(other) != name })
}

// room returns the lease or slot that a request could be granted, or "" if there is none.
func (m *model) room(name string, slots int) string {
	occupied := m.occupied(name)
	if slots == 0 && len(occupied) == 0 {
		return name
	}
	for i := range slots {
		if slot := fmt.Sprint(name, "~", i+1); !slices.Contains(occupied, slot) && !slices.Contains(occupied, name) {
			return slot
		}
	}
	return ""
}

// generation returns the generation of the held slots of a lease, or 0 if none is held.
func (m *model) generation(name string) uint64 {
	for slot, g := range m.held {
		if base(slot) == name {
			return g.Generation
		}
	}
	return 0
}

// heldBy returns the lease or slot that a request holds, or "".
func (m *model) heldBy(name, holder, id string) string {
	for slot, g := range m.held {
		if base(slot) == name && g.Holder == holder && g.RequestID == id {
			return slot
		}
	}
	return ""
}

// asksFor lists the lease or the slots that an acquire accepts.
func asksFor(c lease.Acquire) []string {
	if c.Slots == 0 {
		return []string{c.Name}
	}
	var slots []string
	for i := range c.Slots {
		slots = append(slots, fmt.Sprint(c.Name, "~", i+1))
	}
	return slots
}

// next grants the first waiter the lease or a slot, if there is room.
func (m *model) next(e lease.Entry, name string, v verdict) verdict {
	queue := m.queues[base(name)]
	if len(queue) == 0 || m.room(base(name), queue[0].Slots) == "" {
		return v
	}
	m.queues[base(name)] = queue[1:]
	granted := m.room(base(name), queue[0].Slots)
	return m.grant(e, granted, queue[0], v, name != base(name) || granted != name)
}

func (m *model) grant(e lease.Entry, name string, w lease.Waiter, v verdict, taken bool) verdict {
	g := lease.Grant{
		Token: e.Index, Term: e.Term, Renewal: e.Index, Holder: w.Holder, RequestID: w.RequestID,
		Value: w.Value, TTL: w.TTL, LockDelay: w.LockDelay, GrantedAt: e.At, RenewedAt: e.At,
		Place: w.Place, Taken: taken,
	}
	if w.Slots != 0 {
		g.Generation, g.Taken = cmp.Or(m.generation(w.Name), e.Index), true
	}
	m.held[name] = g
	if v.events != "" {
		v.events += " "
	}
	v.events += "granted"
	return v
}

func (m *model) apply(e lease.Entry, command lease.Command) verdict {
	switch c := command.(type) {
	case lease.Lead:
		m.cluster = cmp.Or(m.cluster, c.ClusterID)
		return verdict{events: "leader"}
	case lease.Acquire:
		return m.acquire(e, c)
	case lease.Renew:
		if v := m.check(c.Name, c.Holder, c.Token); v.err != nil {
			return v
		}
		g := m.held[c.Name]
		g.Renewal, g.RenewedAt, g.Renewals, g.TTL = e.Index, e.At, g.Renewals+1, cmp.Or(c.TTL, g.TTL)
		if c.Value != nil {
			g.Value = *c.Value
		}
		g.Taken = true
		m.held[c.Name] = g
		return verdict{events: "renewed"}
	case lease.Release:
		v := m.check(c.Name, c.Holder, c.Token)
		if v.err == nil {
			return m.next(e, c.Name, m.end(e, c.Name, lease.Released, ""))
		}
		return m.orAlready(v, c.Token, func(was lease.Ended) bool {
			return was.Name == c.Name && was.Holder == c.Holder && was.How == lease.Released
		})
	case lease.Expire:
		g := m.held[c.Name]
		if v := m.check(c.Name, g.Holder, c.Token); v.err != nil {
			return v
		}
		if g.Renewal != c.Renewal {
			return refusal(lease.ErrRenewed)
		}
		if e.Term != c.Term {
			return refusal(lease.ErrOldTerm)
		}
		return m.forceEnd(e, c.Name, lease.Expired, "")
	case lease.Revoke:
		v := m.check(c.Name, m.held[c.Name].Holder, c.Token)
		if v.err == nil {
			return m.forceEnd(e, c.Name, lease.Revoked, c.Reason)
		}
		return m.orAlready(v, c.Token, func(was lease.Ended) bool { return was.Name == c.Name && was.How == lease.Revoked })
	case lease.Reopen:
		if cooldown, is := m.cooling[c.Name]; !is || cooldown.Token != c.Token {
			return refusal(lease.ErrNotCooling)
		}
		delete(m.cooling, c.Name)
		return m.next(e, c.Name, verdict{events: "reopened"})
	case lease.Abandon:
		if g, held := m.held[c.Name]; held && g.Holder == c.Holder && g.RequestID == c.RequestID &&
			g.Place == c.Place && !g.Taken && c.Reason != lease.WaitOver {
			return m.next(e, c.Name, m.end(e, c.Name, lease.Released, string(c.Reason)))
		}
		at := m.waiting(c.Name, c.Holder, c.RequestID)
		if at < 0 || m.queues[c.Name][at].Place != c.Place {
			v := refusal(lease.ErrNotQueued)
			if m.heldBy(c.Name, c.Holder, c.RequestID) == "" {
				was, _ := m.findEnded(func(was lease.Ended) bool {
					return base(was.Name) == c.Name && was.Holder == c.Holder && was.RequestID == c.RequestID
				})
				v.ended = was.Token
			}
			return v
		}
		m.queues[c.Name] = slices.Delete(slices.Clone(m.queues[c.Name]), at, at+1)
		return verdict{events: "abandoned", place: c.Place}
	case lease.Write:
		return m.write(e, c)
	case lease.Admit:
		if v := m.next(e, c.Name, verdict{}); v.events != "" {
			return v
		}
		return refusal(lease.ErrNotReady)
	}
	panic("unknown command")
}

func (m *model) acquire(e lease.Entry, c lease.Acquire) verdict {
	if own := m.heldBy(c.Name, c.Holder, c.RequestID); own != "" {
		if !slices.Contains(asksFor(c), own) {
			return refusal(lease.ErrOtherSlots)
		}
		if g := m.held[own]; c.Wait == 0 {
			g.Taken = true
			m.held[own] = g
		}
		return verdict{replayed: true}
	}
	if at := m.waiting(c.Name, c.Holder, c.RequestID); at >= 0 {
		if m.queues[c.Name][at].Slots != c.Slots {
			return refusal(lease.ErrOtherSlots)
		}
		return verdict{replayed: true, place: m.queues[c.Name][at].Place}
	}
	if was, is := m.findEnded(func(was lease.Ended) bool {
		return base(was.Name) == c.Name && was.Holder == c.Holder && was.RequestID == c.RequestID
	}); is {
		v := refusal(lease.ErrRequestEnded)
		v.ended = was.Token
		return v
	}
	w := lease.Waiter{
		Name: c.Name, Holder: c.Holder, RequestID: c.RequestID, Place: e.Index,
		Value: c.Value, TTL: c.TTL, LockDelay: c.LockDelay, QueuedAt: e.At, Slots: c.Slots,
	}
	for _, name := range asksFor(c) {
		if old, held := m.held[name]; held && c.Reclaim && old.Holder == c.Holder {
			v := m.grant(e, name, w, m.end(e, name, lease.Reclaimed, ""), c.Wait == 0)
			g := m.held[name]
			g.Generation = old.Generation
			m.held[name] = g
			return v
		}
	}
	if name := m.room(c.Name, c.Slots); name != "" && len(m.queues[c.Name]) == 0 {
		return m.grant(e, name, w, verdict{}, c.Wait == 0)
	}
	if c.Wait > 0 {
		m.queues[c.Name] = append(slices.Clone(m.queues[c.Name]), w)
		return verdict{events: "queued", place: e.Index}
	}
	if _, cools := m.cooling[c.Name]; cools {
		return refusal(lease.ErrCooling)
	}
	return refusal(lease.ErrHeld)
}

func (m *model) write(e lease.Entry, c lease.Write) verdict {
	reg := m.registers[c.Register]
	reg.Name = c.Register
	v, judged := verdict{events: "written"}, lease.Accepted
	if c.Token > 0 && c.Token < reg.HighestToken {
		v, judged = refusal(lease.ErrStaleToken), lease.StaleToken
	} else if c.Lease != "" && (c.Token == 0 || m.held[c.Lease].Token != c.Token) {
		was, _ := m.findEnded(func(was lease.Ended) bool { return was.Name == c.Lease && was.Token == c.Token })
		v, judged = refusal(lease.ErrNotLive), lease.NotLive
		v.ended = was.Token
	}
	reg.Writes = append(slices.Clone(reg.Writes), lease.RegisterWrite{
		Index: e.Index, At: e.At, Token: c.Token, Lease: c.Lease, Verdict: judged,
	})
	if v.err != nil {
		reg.Refused++
	} else {
		reg.Accepted++
		reg.Value = c.Value
		reg.HighestToken = max(reg.HighestToken, c.Token)
	}
	m.registers[c.Register] = reg
	return v
}

// check returns a refusal unless token is the lease's live token and belongs to holder.
func (m *model) check(name, holder string, token uint64) verdict {
	g, held := m.held[name]
	if held && g.Token == token && g.Holder == holder {
		return verdict{}
	}
	if held && g.Token == token {
		return refusal(lease.ErrNotHolder)
	}
	was, _ := m.findEnded(func(was lease.Ended) bool { return was.Name == name && was.Token == token })
	v := refusal(lease.ErrLost)
	v.ended = was.Token
	return v
}

// orAlready turns the refusal of a repeated release or revoke into a success if the token's grant
// has already ended in the way that match accepts.
func (m *model) orAlready(v verdict, token uint64, match func(lease.Ended) bool) verdict {
	was, is := m.findEnded(func(was lease.Ended) bool { return was.Token == token })
	if is && match(was) {
		return verdict{already: true, ended: was.Token}
	}
	return v
}
