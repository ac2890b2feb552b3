package lease_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"leasehold/lease"
)

// promises checks the table's guarantees from outside, as a client could, by following the events
// of each entry. Unlike the model, it does not know how commands are executed.
type promises struct {
	top     uint64              // the highest token so far
	live    map[string]uint64   // the token that is live, by name
	queues  map[string][]uint64 // the Place of each waiter in queue order, by name
	cooling map[string]uint64   // the token whose lock delay is in progress, by name
	written map[string]uint64   // the highest token that a register accepted
	reclaim uint64              // the index of the latest reclaim
	// generations has the token of the latest grant that was made while no slot was held, by lease.
	generations map[string]uint64
}

// check processes the result of the next entry, and fails the test if it violates a guarantee.
func (p *promises) check(t tester, table *lease.Table, r lease.Result) {
	t.Helper()
	p.checkEvents(t, r)
	// The entry that frees a lease must also grant it to the first waiter.
	if name := base(r.Name); len(p.queues[name]) > 0 && len(p.occupied(name)) == 0 {
		t.Fatalf("index %d: the waiters %v are queued for %s, which is free", r.Entry.Index, p.queues[name], name)
	}
	p.checkTable(t, table)
}

func (p *promises) checkEvents(t tester, r lease.Result) {
	t.Helper()
	if p.live == nil {
		p.live, p.queues = map[string]uint64{}, map[string][]uint64{}
		p.cooling, p.written, p.generations = map[string]uint64{}, map[string]uint64{}, map[string]uint64{}
	}
	for _, ev := range r.Events {
		p.checkEvent(t, ev)
	}
}

// occupied lists the lease and those of its slots that are held or cooling, in name order.
func (p *promises) occupied(name string) []string {
	all := slices.AppendSeq(slices.Collect(maps.Keys(p.live)), maps.Keys(p.cooling))
	slices.Sort(all)
	return slices.DeleteFunc(all, func(other string) bool { return base(other) != name })
}

// checkShared compares a shared lease with its slots.
func (p *promises) checkShared(t tester, table *lease.Table, l *lease.Lease) {
	t.Helper()
	index, want := table.Applied().Index, lease.Sharing{}
	for _, name := range p.occupied(l.Name) {
		_, slot := lease.SplitSlot(name)
		want.Occupied[(slot-1)/64] |= 1 << ((slot - 1) % 64)
		if g := table.Get(name).Grant; g != nil {
			want.Held, want.Generation = want.Held+1, p.generations[l.Name]
			if g.Generation != want.Generation {
				t.Fatalf("index %d: %s has generation %d, want %d", index, name, g.Generation, want.Generation)
			}
		}
	}
	if want.Ready = l.Sharing.Ready; *l.Sharing != want {
		t.Fatalf("index %d: %s has %+v, but its slots imply %+v", index, l.Name, *l.Sharing, want)
	}
	fits := false
	for w := range table.WaitersOf(l.Name) {
		for slot := range w.Slots {
			fits = fits || table.Get(lease.SlotName(l.Name, slot+1)) == nil
		}
		break
	}
	if fits != (l.Sharing.Ready != 0) {
		t.Fatalf("index %d: Ready of %s is %d, but a free slot for the first waiter is %v", index, l.Name, l.Sharing.Ready, fits)
	}
}

func (p *promises) checkEvent(t tester, ev lease.Event) {
	t.Helper()
	switch ev.Kind {
	case lease.KindGranted:
		if ev.Token != ev.Index || ev.Token <= p.top {
			t.Fatalf("index %d granted token %d, and %d was granted before", ev.Index, ev.Token, p.top)
		}
		if p.live[ev.Name] != 0 {
			t.Fatalf("index %d granted %s while token %d was live", ev.Index, ev.Name, p.live[ev.Name])
		}
		if token := p.cooling[ev.Name]; token != 0 {
			t.Fatalf("index %d granted %s during the lock delay of token %d", ev.Index, ev.Name, token)
		}
		name := base(ev.Name)
		others := p.occupied(name)
		if len(others) > 0 && (ev.Name == name || others[0] == name) {
			t.Fatalf("index %d granted %s while %v were held or cooling", ev.Index, ev.Name, others)
		}
		if p.reclaim != ev.Index && !slices.ContainsFunc(others, func(slot string) bool { return p.live[slot] != 0 }) {
			p.generations[name] = ev.Token
		}
		p.top, p.live[ev.Name] = ev.Token, ev.Token
		queue := p.queues[name]
		if ev.Place == 0 {
			if len(queue) > 0 && p.reclaim != ev.Index {
				t.Fatalf("index %d granted %s ahead of the waiters %v", ev.Index, ev.Name, queue)
			}
			return
		}
		if len(queue) == 0 || queue[0] != ev.Place {
			t.Fatalf("index %d granted %s to waiter %d, which is not first in the queue %v", ev.Index, ev.Name, ev.Place, queue)
		}
		p.queues[name] = queue[1:]
	case lease.KindReleased, lease.KindExpired, lease.KindRevoked, lease.KindReclaimed:
		if p.live[ev.Name] != ev.Token {
			t.Fatalf("index %d: token %d of %s is %s while %d is live", ev.Index, ev.Token, ev.Name, ev.Kind, p.live[ev.Name])
		}
		delete(p.live, ev.Name)
		if ev.Kind == lease.KindReclaimed {
			p.reclaim = ev.Index
		}
	case lease.KindRenewed:
		if p.live[ev.Name] != ev.Token {
			t.Fatalf("index %d renewed token %d of %s while %d is live", ev.Index, ev.Token, ev.Name, p.live[ev.Name])
		}
	case lease.KindQueued:
		if ev.Place != ev.Index {
			t.Fatalf("index %d queued a waiter with Place %d, want the index", ev.Index, ev.Place)
		}
		p.queues[ev.Name] = append(p.queues[ev.Name], ev.Place)
	case lease.KindAbandoned:
		at := slices.Index(p.queues[ev.Name], ev.Place)
		if at < 0 {
			t.Fatalf("index %d: waiter %d of %s was abandoned, but it is not in the queue %v", ev.Index, ev.Place, ev.Name, p.queues[ev.Name])
		}
		p.queues[ev.Name] = slices.Delete(p.queues[ev.Name], at, at+1)
	case lease.KindCooling:
		if p.live[ev.Name] != 0 || ev.Delay <= 0 {
			t.Fatalf("index %d: a lock delay of %v while token %d is live", ev.Index, ev.Delay, p.live[ev.Name])
		}
		p.cooling[ev.Name] = ev.Token
	case lease.KindReopened:
		if p.cooling[ev.Name] != ev.Token {
			t.Fatalf("index %d ended the lock delay of token %d, but the current lock delay belongs to token %d", ev.Index, ev.Token, p.cooling[ev.Name])
		}
		delete(p.cooling, ev.Name)
	case lease.KindWritten:
		if ev.Token != 0 && ev.Token < p.written[ev.Name] {
			t.Fatalf("index %d wrote to %s with token %d after token %d", ev.Index, ev.Name, ev.Token, p.written[ev.Name])
		}
		p.written[ev.Name] = max(p.written[ev.Name], ev.Token)
	}
}

// checkTable compares the table with the state that the events imply.
func (p *promises) checkTable(t tester, table *lease.Table) {
	t.Helper()
	index, waiters, shared := table.Applied().Index, 0, 0
	for l := range table.Ascend("") {
		var places []uint64
		for w := range table.WaitersOf(l.Name) {
			places = append(places, w.Place)
		}
		if l.Waiters != len(places) || !slices.Equal(places, p.queues[l.Name]) {
			t.Fatalf("index %d: %s counts %d waiters and lists %v, but the events imply %v", index, l.Name, l.Waiters, places, p.queues[l.Name])
		}
		waiters += len(places)
		switch l.State() {
		case lease.Held:
			if l.Cooldown != nil || l.Grant.Token != p.live[l.Name] {
				t.Fatalf("index %d: %s is held under token %d (cooldown %+v), but the events imply token %d", index, l.Name, l.Grant.Token, l.Cooldown, p.live[l.Name])
			}
		case lease.Cooling:
			if l.Cooldown.Token != p.cooling[l.Name] {
				t.Fatalf("index %d: %s is cooling after token %d, but the events imply token %d", index, l.Name, l.Cooldown.Token, p.cooling[l.Name])
			}
		case lease.Shared:
			shared++
			p.checkShared(t, table, l)
		default:
			t.Fatalf("index %d: %+v is free, but it is still in the table", index, l)
		}
	}
	if table.Len()-shared != len(p.live)+len(p.cooling) {
		t.Fatalf("index %d: the table has %d leases, but the events imply %d held and %d cooling", index, table.Len()-shared, len(p.live), len(p.cooling))
	}
	// A free lease must have no waiters.
	if table.Waiters() != waiters {
		t.Fatalf("index %d: the table counts %d waiters, but the queues of its leases contain %d", index, table.Waiters(), waiters)
	}
}

// drawLikelyCommand draws a random command that is likely to succeed in the table's current state.
func drawLikelyCommand(rnd *rand.Rand, table *lease.Table, e lease.Entry) lease.Command {
	name := modelNames[rnd.IntN(len(modelNames))]
	holder := []string{"alice", "bob", "carol"}[rnd.IntN(3)]
	acquire := lease.Acquire{
		Name: name, Holder: holder, RequestID: fmt.Sprint("r", e.Index-uint64(rnd.IntN(4))), TTL: time.Second,
		Wait: time.Duration(rnd.IntN(3)) * time.Second, LockDelay: time.Duration(max(0, rnd.IntN(4)-1)) * time.Second,
		Reclaim: rnd.IntN(5) == 0,
	}
	l := table.Get(name)
	if rnd.IntN(3) == 0 || l == nil {
		return acquire
	}
	if waiters := slices.Collect(table.WaitersOf(name)); len(waiters) > 0 && rnd.IntN(5) == 0 {
		w := waiters[rnd.IntN(len(waiters))]
		return lease.Abandon{Name: name, Holder: w.Holder, RequestID: w.RequestID, Place: w.Place, Reason: lease.WaitOver}
	}
	if l.Cooldown != nil {
		return lease.Reopen{Name: name, Token: l.Cooldown.Token - uint64(rnd.IntN(2))}
	}
	g := l.Grant
	switch rnd.IntN(6) {
	case 0:
		return lease.Renew{Name: name, Holder: g.Holder, Token: g.Token}
	case 1:
		return lease.Expire{Name: name, Token: g.Token, Renewal: g.Renewal, Term: e.Term}
	case 2:
		return lease.Revoke{Name: name, Token: g.Token, Reason: "maintenance"}
	case 3: // sometimes with an older token
		token := g.Token - min(g.Token, uint64(rnd.IntN(2)*rnd.IntN(50)))
		return lease.Write{Register: "notes", Value: "v", Token: token, Lease: []string{"", name}[rnd.IntN(2)]}
	default:
		return lease.Release{Name: name, Holder: g.Holder, Token: g.Token}
	}
}

// TestTable_KeepsItsPromises applies long random logs and checks the table's guarantees. Tokens
// increase and equal the index of their entry. A name has at most one live token. Waiters are
// granted in the order in which they were queued. A lease with waiters is held or cooling. No grant
// is made during a lock delay. A register accepts no token below the highest that it has accepted.
func TestTable_KeepsItsPromises(t *testing.T) {
	steps := 20_000
	if testing.Short() {
		steps = 4000
	}
	for seed := range uint64(3) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		table, e, p := &lease.Table{}, lease.Entry{Term: 1}, promises{}
		seen := map[string]int{}
		for range steps {
			e.Index, e.At = e.Index+1, e.At+1
			r := table.Apply(e, drawLikelyCommand(rnd, table, e))
			checkResult(t, r, e)
			p.check(t, table, r)
			seen[kinds(r)]++
			if r.Err != nil {
				seen[r.Err.Error()]++
			}
			if e.Index%500 == 0 {
				table = checkRebuilds(t, table)
			}
		}
		// The run proves little unless every outcome occurred several times.
		for _, what := range append(slices.Clone(eventSequences[1:]), lease.ErrStaleToken.Error(), lease.ErrNotLive.Error(), lease.ErrCooling.Error(), lease.ErrHeld.Error()) {
			if seen[what] < 10 {
				t.Errorf("seed %d: %q happened %d times, want at least 10", seed, what, seen[what])
			}
		}
	}
}
