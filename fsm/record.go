package fsm

import "leasehold/lease"

// This file encodes and decodes the records of a snapshot. The order of the fields is part of the
// stored format and must not change. The decoders rely on Go evaluating the function calls in a
// composite literal from left to right.

func encodeHeader(w *writer, h lease.Header) {
	encodeEntry(w, h.Applied)
	w.str(h.ClusterID, h.Leader.Node, h.Leader.Address, h.Leader.ClusterID)
	encodeEntry(w, h.LeadEntry)
	w.num(h.EndedEver, uint64(h.Leases), uint64(h.Waiters), uint64(h.Registers), h.Hash)
	w.trailing(uint64(h.Level))
}

func decodeHeader(r *reader) lease.Header {
	return lease.Header{
		Applied: decodeEntry(r), ClusterID: r.str(),
		Leader:    lease.Lead{Node: r.str(), Address: r.str(), ClusterID: r.str()},
		LeadEntry: decodeEntry(r),
		EndedEver: r.num(), Leases: int(r.num()), Waiters: int(r.num()), Registers: int(r.num()), Hash: r.num(),
		Level: int(r.trailing()),
	}
}

func encodeEntry(w *writer, e lease.Entry) { w.num(e.Index, e.Term, uint64(e.At)) }

func decodeEntry(r *reader) lease.Entry {
	return lease.Entry{Index: r.num(), Term: r.num(), At: int64(r.num())}
}

// These numbers store the state of a lease.
const (
	stateCooling = iota
	stateHeld
	stateShared // since version 3
)

func encodeLease(w *writer, l *lease.Lease) {
	w.str(l.Name)
	w.num(uint64(l.Waiters))
	if c := l.Cooldown; c != nil {
		w.num(stateCooling, c.Token, c.Since, millis(c.Delay), uint64(c.At))
		return
	}
	if s := l.Sharing; s != nil {
		w.num(stateShared, s.Generation, uint64(s.Held), s.Ready)
		w.num(s.Occupied[:]...)
		return
	}
	g := l.Grant
	w.num(stateHeld, g.Token, g.Term, g.Renewal, g.Renewals)
	w.str(g.Holder, g.RequestID, g.Value)
	w.num(millis(g.TTL), millis(g.LockDelay), g.Place)
	w.flag(g.Taken)
	w.num(uint64(g.GrantedAt), uint64(g.RenewedAt))
	w.trailing(g.Generation)
}

func decodeLease(r *reader) *lease.Lease {
	l := &lease.Lease{Name: r.str(), Waiters: int(r.num())}
	switch r.between(stateCooling, stateShared) {
	case stateShared:
		l.Sharing = &lease.Sharing{Generation: r.num(), Held: int(r.num()), Ready: r.num()}
		for i := range l.Sharing.Occupied {
			l.Sharing.Occupied[i] = r.num()
		}
		return l
	case stateCooling:
		l.Cooldown = &lease.Cooldown{Token: r.num(), Since: r.num(), Delay: duration(r), At: int64(r.num())}
		return l
	}
	l.Grant = &lease.Grant{
		Token: r.num(), Term: r.num(), Renewal: r.num(), Renewals: r.num(),
		Holder: r.str(), RequestID: r.str(), Value: r.str(),
		TTL: duration(r), LockDelay: duration(r), Place: r.num(), Taken: r.flag(),
		GrantedAt: int64(r.num()), RenewedAt: int64(r.num()), Generation: r.trailing(),
	}
	return l
}

func encodeWaiter(w *writer, waiter *lease.Waiter) {
	w.str(waiter.Name, waiter.Holder, waiter.RequestID)
	w.num(waiter.Place)
	w.str(waiter.Value)
	w.num(millis(waiter.TTL), millis(waiter.LockDelay), uint64(waiter.QueuedAt))
	w.trailing(uint64(waiter.Slots))
}

func decodeWaiter(r *reader) *lease.Waiter {
	return &lease.Waiter{
		Name: r.str(), Holder: r.str(), RequestID: r.str(), Place: r.num(), Value: r.str(),
		TTL: duration(r), LockDelay: duration(r), QueuedAt: int64(r.num()), Slots: int(r.trailing()),
	}
}

func encodeRegister(w *writer, reg *lease.Register) {
	w.str(reg.Name, reg.Value)
	w.num(reg.HighestToken, reg.Accepted, reg.Refused, uint64(len(reg.Writes)))
	for _, write := range reg.Writes {
		w.num(write.Index, uint64(write.At), write.Token)
		w.str(write.Lease, string(write.Verdict))
	}
}

func decodeRegister(r *reader) *lease.Register {
	reg := &lease.Register{
		Name: r.str(), Value: r.str(),
		HighestToken: r.num(), Accepted: r.num(), Refused: r.num(),
	}
	writes := r.num()
	if writes > lease.WritesKept {
		r.malformed = true
		return reg
	}
	for range writes {
		reg.Writes = append(reg.Writes, lease.RegisterWrite{
			Index: r.num(), At: int64(r.num()), Token: r.num(), Lease: r.str(), Verdict: lease.Verdict(r.str()),
		})
	}
	return reg
}

func encodeEnded(w *writer, e *lease.Ended) {
	w.str(e.Name)
	w.num(e.Token)
	w.str(e.Holder, e.RequestID, string(e.How), e.Reason)
	w.num(e.Index, uint64(e.At))
}

func decodeEnded(r *reader) *lease.Ended {
	return &lease.Ended{
		Name: r.str(), Token: r.num(), Holder: r.str(), RequestID: r.str(),
		How: lease.How(r.str()), Reason: r.str(), Index: r.num(), At: int64(r.num()),
	}
}
