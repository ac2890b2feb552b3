package swarm

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster"
	"leasehold/fsm"
	"leasehold/lease"
	"leasehold/torture/internal/oracle"
)

// entry is a command that the leader of a term has appended at some time.
type entry struct {
	term    uint64
	at      time.Duration
	command lease.Command
}

func TestLedger_ChecksTheCommittedLog(t *testing.T) {
	const ms = time.Millisecond
	// In every case, entry 1 grants token 1 at time 0 with a TTL of one second, and the response
	// promises the full TTL.
	acquire := lease.Acquire{Name: contended, Holder: "alice", RequestID: "first", TTL: time.Second}
	expire := func(term uint64, at time.Duration) entry {
		return entry{term, at, lease.Expire{Name: contended, Token: 1, Renewal: 1, Term: term}}
	}
	renew := lease.Renew{Name: contended, Holder: "alice", Token: 1, Value: new("second"), UnrenewedSince: new(uint64(1))}
	reclaim := lease.Acquire{Name: contended, Holder: "alice", RequestID: "second", TTL: time.Second, Reclaim: true}
	wrongReclaim := reclaim
	wrongReclaim.ReclaimToken = 7
	wait := lease.Acquire{Name: contended, Holder: "bob", RequestID: "second", TTL: time.Second, Wait: time.Minute}
	abandon := lease.Abandon{Name: contended, Holder: "bob", RequestID: "second", Place: 2, Reason: lease.WaitOver}
	newLeader := entry{2, 500 * ms, lease.Lead{Node: "n2", Address: "a2:1", ClusterID: "c"}}
	reader := wait
	reader.Slots = 2
	readerExpires := func(at time.Duration) []entry {
		return []entry{{1, ms, reader}, expire(1, time.Second), {1, at, lease.Expire{Name: nameOf(1), Token: 3, Renewal: 3, Term: 1}}}
	}
	response := func(slot int, generation uint64) *lease.Lease {
		return &lease.Lease{Name: nameOf(slot), Grant: &lease.Grant{Token: 3, Generation: generation}}
	}
	transferring := &cluster.Unavailable{Reason: cluster.Transferring}

	for _, tc := range []struct {
		name   string
		want   oracle.Name
		second call
		log    []entry
	}{
		{"an expiry on time", "", call{}, []entry{expire(1, time.Second)}},
		{"an early expiry", EarlyExpiry, call{}, []entry{expire(1, 999*ms)}},
		{"a slot expires on time", "", call{command: reader, granted: response(1, 3)}, readerExpires(2000 * ms)},
		{"a slot expires early", EarlyExpiry, call{command: reader}, readerExpires(1999 * ms)},
		{"a response shows another slot", WrongGrant, call{command: reader, granted: response(2, 3)}, readerExpires(2000 * ms)},
		{"a response shows another generation", WrongGrant, call{command: reader, granted: response(1, 1)}, readerExpires(2000 * ms)},
		{"a new leader restarts the TTL", "", call{}, []entry{newLeader, expire(2, 1500*ms)}},
		{"a new leader continues the TTL", EarlyExpiry, call{}, []entry{newLeader, expire(2, 1499*ms)}},
		{"a late renewal is refused", "", call{command: renew, sent: time.Second, err: &cluster.Refusal{}}, []entry{expire(1, time.Second)}},
		{"a timely renewal is refused", RenewalIgnored, call{command: renew, sent: 999 * ms, err: &cluster.Refusal{}}, []entry{expire(1, time.Second)}},
		{"a transfer delays the expiry", "", call{command: renew, err: transferring}, []entry{expire(1, 1500*ms)}},
		{"a transfer does not delay the expiry", RenewalIgnored, call{command: renew, err: transferring}, []entry{expire(1, time.Second)}},
		{"a conditional renewal", "", call{command: renew}, []entry{{1, ms, renew}}},
		{"a conditional renewal after a renewal", ConditionBroken, call{command: renew}, []entry{{1, ms, renew}, {1, ms, renew}}},
		{"a reclaim of another token", ConditionBroken, call{command: wrongReclaim}, []entry{{1, ms, reclaim}}},
		{"a failed renewal takes effect", FailureApplied, call{command: renew, isFinal: true}, []entry{{1, ms, renew}}},
		{"a waiter is dropped after the grace period", "", call{command: wait}, []entry{{1, ms, wait}, newLeader, {2, 5500 * ms, abandon}}},
		{"a waiter is dropped within the grace period", WaiterDropped, call{command: wait}, []entry{{1, ms, wait}, newLeader, {2, 5499 * ms, abandon}}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := newWorld(Plan{}, false)
			defer w.abort()
			tc.second.id, tc.second.term = "second", 1
			w.ledger.calls = []*call{{id: "first", command: acquire}, &tc.second}
			w.ledger.promised[timerInTerm{1, 1}] = []time.Duration{time.Second}
			var log []*raft.Log
			for i, e := range append([]entry{{1, 0, acquire}}, tc.log...) {
				log = append(log, &raft.Log{Index: uint64(i + 1), Term: e.term, AppendedAt: w.begun.Add(e.at), Data: fsm.EncodeCommand(e.command)})
			}
			w.checkLedger(log)
			wantViolation(t, w, tc.want)
		})
	}
}

// The real table never makes these grants, so the test provides the states before and after entry 5.
func TestLedger_ChecksAGrantAgainstTheOtherSlots(t *testing.T) {
	held := func(token, generation uint64) *lease.Lease {
		return &lease.Lease{Grant: &lease.Grant{Token: token, Place: token, Generation: generation}}
	}
	shared := func(waiters int) *lease.Lease { return &lease.Lease{Sharing: new(lease.Sharing), Waiters: waiters} }
	for _, tc := range []struct {
		name   string
		want   oracle.Name
		before leases
		slot   int
		grant  *lease.Lease
	}{
		{"a second reader", "", leases{shared(0), held(2, 2)}, 2, held(5, 2)},
		{"a second reader starts a generation", WrongGrant, leases{shared(0), held(2, 2)}, 2, held(5, 5)},
		{"a reader overtakes", WaiterDropped, leases{shared(1), held(2, 2)}, 2, held(5, 2)},
		{"a reader beside a writer", oracle.TwoHolders, leases{held(2, 0)}, 1, held(5, 5)},
		{"a writer beside a cooling slot", oracle.TwoHolders, leases{shared(0), {Cooldown: new(lease.Cooldown)}}, 0, held(5, 0)},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := newWorld(Plan{}, false)
			defer w.abort()
			after := tc.before
			after[tc.slot] = tc.grant
			w.checkGrant(new(call), tc.slot, tc.before, after, lease.Result{})
			wantViolation(t, w, tc.want)
		})
	}
}
