package httpapi

import (
	"cmp"
	"fmt"
	"time"

	"leasehold/cluster"
	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// This file converts the types of packages cluster and lease into the JSON types of package wire.

func grantOf(out cluster.Outcome) wire.Grant {
	r, g := out.Result, out.Result.Lease.Grant
	_, slot := lease.SplitSlot(r.Name)
	return wire.Grant{
		Name: r.Name, Holder: g.Holder, Token: g.Token,
		TTLMillis: g.TTL.Milliseconds(), RemainingMillis: remaining(out.Remaining, g.TTL),
		Value: g.Value, RequestID: g.RequestID, Replayed: r.Replayed,
		ClusterID: out.ClusterID, Term: r.Entry.Term, Index: r.Entry.Index,
		Slot: slot, Generation: cmp.Or(g.Generation, g.Token),
	}
}

// releaseOf returns the response to a release. It reports the index of the entry that ended the
// grant, which for a repeated release is earlier than the request's own entry.
func releaseOf(cmd lease.Release, out cluster.Outcome) wire.Release {
	return wire.Release{Name: cmd.Name, Token: cmd.Token, Index: endedAt(out.Result), Already: out.Result.Already}
}

func endedAt(r lease.Result) uint64 {
	if r.Ended != nil {
		return r.Ended.Index
	}
	return r.Entry.Index
}

// LeaseOf converts a lease to its JSON form, without the log position of the read.
func LeaseOf(v cluster.LeaseView) wire.Lease {
	l := wire.Lease{Name: v.Name, State: string(v.Lease.State()), Last: lastOf(v.Last)}
	if v.Lease == nil {
		return l
	}
	l.Waiters = v.Lease.Waiters
	if v.Queue != nil {
		l.Queue = new(queueOf(*v.Queue))
	}
	switch v.Lease.State() {
	case lease.Held:
		addGrant(&l, v.Lease.Grant, v.Remaining)
	case lease.Cooling:
		addCooldown(&l, v.Lease.Cooldown, v.Remaining)
	case lease.Shared:
		l.Generation, l.SlotsHeld = v.Lease.Sharing.Generation, v.Lease.Sharing.Held
	}
	return l
}

func queueOf(waiters []*lease.Waiter) []wire.Waiter {
	queue := make([]wire.Waiter, len(waiters))
	for i, w := range waiters {
		queue[i] = wire.Waiter{Holder: w.Holder, Index: w.Place, Slots: w.Slots}
	}
	return queue
}

func addGrant(l *wire.Lease, g *lease.Grant, left time.Duration) {
	l.Holder, l.Token, l.RequestID, l.Value = g.Holder, g.Token, g.RequestID, g.Value
	l.TTLMillis, l.LockDelayMillis, l.Renewals = g.TTL.Milliseconds(), g.LockDelay.Milliseconds(), g.Renewals
	l.GrantedAt, l.RenewedAt, l.Generation = wallTime(g.GrantedAt), wallTime(g.RenewedAt), g.Generation
	if left >= 0 {
		l.RemainingMillis = new(remaining(left, g.TTL))
	}
}

func addCooldown(l *wire.Lease, c *lease.Cooldown, left time.Duration) {
	l.LockDelayMillis, l.CoolingSince = c.Delay.Milliseconds(), c.Since
	if left >= 0 {
		l.RemainingMillis = new(min(ceilMillis(left), c.Delay.Milliseconds())) // rounded up, so that a client does not retry too early
	}
	if l.Last == nil { // the record of the grant has been dropped to make room for newer records
		l.Last = &wire.Last{
			Token: c.Token, Index: c.Since, At: wallTime(c.At),
			Why: fmt.Sprintf("the grant expired or was revoked at index %d; the details are no longer kept", c.Since),
		}
	}
}

// remaining returns the remaining time of a grant in milliseconds. It rounds down, because a client
// must never overestimate how long it holds a lease.
func remaining(d, ttl time.Duration) int64 {
	return min(max(d, 0), ttl).Milliseconds()
}

// ceilMillis converts d to milliseconds and rounds up. It is used for times that clients must wait.
func ceilMillis(d time.Duration) int64 {
	ms := d.Milliseconds()
	if time.Duration(ms)*time.Millisecond < d {
		ms++
	}
	return ms
}

func lastOf(e *lease.Ended) *wire.Last {
	if e == nil {
		return nil
	}
	reason, by := lease.ReadReason(e.Reason)
	return &wire.Last{
		Token: e.Token, Holder: e.Holder, How: string(e.How), Reason: reason, By: by,
		Index: e.Index, At: wallTime(e.At), Why: e.Why(),
	}
}

// staleRead returns the fields that mark a stale read, or nil for a linearizable read.
func staleRead(r cluster.Read) *wire.StaleRead {
	if r.Consistency != cluster.Stale {
		return nil
	}
	return &wire.StaleRead{
		Stale: true, AppliedIndex: r.Index,
		Leader: nodeOf(r.Leader), LastContactMillis: age(r.LastContact),
	}
}

func requestOf(v cluster.RequestView) wire.Request {
	r := wire.Request{Name: v.Name, Holder: v.Holder}
	switch {
	case v.Grant != nil:
		r.State, r.Token, r.Index = "granted", v.Grant.Token, v.Grant.Token
	case v.Waiter != nil:
		r.State, r.Index = "queued", v.Waiter.Place
	case v.Ended != nil:
		r.State, r.Token, r.Index = "ended", v.Ended.Token, v.Ended.Index
		r.How = string(v.Ended.How)
		r.Reason, r.By = lease.ReadReason(v.Ended.Reason)
	}
	return r
}

func statusOf(st cluster.Status) wire.Status {
	w := wire.Status{
		ID: st.ID, Address: st.Address, Role: string(st.Role), Term: st.Term,
		Leader: nodeOf(st.Leader), ClusterID: st.ClusterID, LifeID: st.LifeID,
		LastIndex: st.LastIndex, CommitIndex: st.CommitIndex,
		AppliedIndex: st.AppliedIndex, SnapshotIndex: st.SnapshotIndex,
		StateHash:         fmt.Sprintf("%016x", st.StateHash),
		LastContactMillis: age(st.LastContact),
		Peers:             make([]wire.PeerStatus, 0, len(st.Peers)),
		Leases:            st.Leases,
		Waiters:           st.Waiters,
		Registers:         st.Registers,
		Version:           st.Version,
		UptimeMillis:      st.Uptime.Milliseconds(),
		Waiting:           st.Waiting,

		HeartbeatTimeoutMillis: st.HeartbeatTimeout.Milliseconds(),
		Level:                  st.Level,
		StateLevel:             st.StateLevel,
	}
	for _, p := range st.Peers {
		w.Peers = append(w.Peers, wire.PeerStatus{
			Node:      wire.Node{ID: p.ID, Address: p.Address},
			Reachable: p.Reachable, LastHeardMillis: age(p.LastHeard),
		})
	}
	return w
}

func nodeOf(p cluster.Peer) *wire.Node {
	if p == (cluster.Peer{}) {
		return nil
	}
	return &wire.Node{ID: p.ID, Address: p.Address}
}

// LogOf converts a page of the log to the body of a response to GET /v1/log.
func LogOf(page cluster.LogPage) wire.Log {
	body := wire.Log{First: page.First, Last: page.Last, Entries: make([]wire.LogEntry, 0, len(page.Entries))}
	for _, e := range page.Entries {
		body.Entries = append(body.Entries, logEntryOf(e))
	}
	return body
}

func logEntryOf(e cluster.LogEntry) wire.LogEntry {
	w := wire.LogEntry{Index: e.Index, Term: e.Term, At: wallTime(e.At), Kind: e.Kind}
	if e.Members != nil {
		for _, m := range e.Members {
			w.Members = append(w.Members, memberOf(m))
		}
	}
	switch c := e.Command.(type) {
	case lease.Lead:
		w.ClusterID = c.ClusterID
		w.Node = &wire.Node{ID: c.Node, Address: c.Address}
	case lease.Acquire:
		w.Name, w.Holder, w.RequestID, w.Reclaim = c.Name, c.Holder, c.RequestID, c.Reclaim
		w.Slots, w.ReclaimToken = c.Slots, c.ReclaimToken
		w.TTLMillis, w.WaitMillis, w.LockDelayMillis = c.TTL.Milliseconds(), c.Wait.Milliseconds(), c.LockDelay.Milliseconds()
		if c.Value != "" {
			w.Value = &c.Value
		}
	case lease.Renew:
		w.Name, w.Holder, w.Token = c.Name, c.Holder, c.Token
		w.TTLMillis, w.Value = c.TTL.Milliseconds(), c.Value
	case lease.RenewMany:
		w.Holder = c.Holder
		for _, renewal := range c.Renewals {
			w.Renewals = append(w.Renewals, wire.Renewal{Name: renewal.Name, Token: renewal.Token})
		}
	case lease.Release:
		w.Name, w.Holder, w.Token = c.Name, c.Holder, c.Token
	case lease.Expire:
		w.Name, w.Token, w.Renewal, w.OfTerm = c.Name, c.Token, c.Renewal, c.Term
	case lease.Reopen:
		w.Name, w.Token = c.Name, c.Token
	case lease.Admit:
		w.Name = c.Name
	case lease.Abandon:
		w.Name, w.Holder, w.RequestID = c.Name, c.Holder, c.RequestID
		w.Place, w.Reason = c.Place, string(c.Reason)
	case lease.Revoke:
		w.Name, w.Token, w.Reason, w.By = c.Name, c.Token, c.Reason, c.By
	case lease.Write:
		w.Register, w.Token, w.Lease, w.Value = c.Register, c.Token, c.Lease, &c.Value
	}
	return w
}

// wallTime formats a Unix time in milliseconds. It returns "" for 0, because Raft's own entries may
// have no timestamp.
func wallTime(ms int64) string {
	if ms == 0 {
		return ""
	}
	return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z07:00")
}

// age converts a duration to milliseconds. It returns nil for a negative duration, which means
// "never".
func age(d time.Duration) *int64 {
	if d < 0 {
		return nil
	}
	return new(d.Milliseconds())
}
