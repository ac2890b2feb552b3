package lease_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"leasehold/lease"
)

// TestTable_ExhaustiveSearch visits every state of one lease with two slots, breadth first, and checks
// every possible next entry against the guarantees and the model. If a check fails, it prints the
// shortest log that makes the check fail, which is the same on every run.
//
// Indexes grow forever, so the search rests on one assumption: two states behave alike if they differ
// only in their indexes, request IDs and ended grants. Each holder has at most one request at a time.
func TestTable_ExhaustiveSearch(t *testing.T) {
	holders := []string{"alice", "bob", "carol"}
	if testing.Short() {
		holders = holders[:2]
	}
	seen, steps, outcomes := map[string]bool{"": true}, 0, map[string]bool{}
	for todo := [][]lease.Command{nil}; len(todo) > 0; todo = todo[1:] {
		for _, c := range replay(t, todo[0]).moves(holders) {
			commands := append(slices.Clip(todo[0]), c)
			w := replay(shortestLog{t, commands}, todo[0])
			outcomes[kinds(w.check(c))] = true
			steps++
			if state := abstract(w.table); !seen[state] {
				seen[state] = true
				checkRebuilds(w.t, w.table)
				todo = append(todo, commands)
			}
		}
	}
	t.Logf("%d holders: %d states, %d steps", len(holders), len(seen), steps)
	for _, sequence := range eventSequences {
		if !outcomes[sequence] && sequence != "leader" && sequence != "written" {
			t.Errorf("no entry had the events %q", sequence)
		}
	}
}

// shortestLog adds the log that has led to a failure to the failure's message.
type shortestLog struct {
	*testing.T
	commands []lease.Command
}

func (s shortestLog) Helper() {} // testing.T.Helper is too slow for a million steps

func (s shortestLog) Fatalf(format string, args ...any) {
	for i, c := range s.commands {
		s.Logf("entry %d: %s", i+1, describeCommand(c))
	}
	s.T.Fatalf(format, args...)
}

// world is a table together with the model and the guarantees that it is compared with.
type world struct {
	t     tester
	table *lease.Table
	model *model
	kept  promises
}

const searchTerm = 2

// replay returns the world after a log that has already been checked.
func replay(t tester, commands []lease.Command) *world {
	w := &world{t: t, table: new(lease.Table), model: newModel()}
	for _, c := range commands {
		e := w.next()
		w.model.apply(e, c)
		w.kept.checkEvents(t, w.table.Apply(e, c))
	}
	return w
}

func (w *world) next() lease.Entry {
	return lease.Entry{Index: w.table.Applied().Index + 1, Term: searchTerm}
}

// check applies a command, and checks the result and the new state.
func (w *world) check(c lease.Command) lease.Result {
	names := []string{"a", "a~1", "a~2"}
	var before []*lease.Lease
	for _, name := range names {
		before = append(before, w.table.Get(name))
	}
	e := w.next()
	r := w.table.Apply(e, c)
	checkResult(w.t, r, e)
	w.kept.check(w.t, w.table, r)
	w.model.checkAgrees(w.t, w.table, r, w.model.apply(e, c))
	// The leader's expiry keeper learns of changes only through the result.
	for i, name := range names {
		reported, now := r.For(name), w.table.Get(name)
		if reported.Name == name && reported.Lease != now || reported.Name != name && before[i] != now {
			w.t.Fatalf("index %d: the result does not report the new state of %s", e.Index, name)
		}
	}
	return r
}

// abstract describes a state without its indexes, request IDs and ended grants.
func abstract(table *lease.Table) string {
	var b strings.Builder
	for l := range table.Ascend("") {
		fmt.Fprintln(&b, l.Name, l.State())
		if g := l.Grant; g != nil {
			fmt.Fprintln(&b, g.Holder, g.LockDelay, g.Taken)
		}
	}
	for w := range table.AllWaiters() {
		fmt.Fprintln(&b, w.Holder, w.Slots, w.LockDelay)
	}
	return b.String()
}

// moves returns the commands that the state suggests for the lease "a", including outdated ones.
func (w *world) moves(holders []string) []lease.Command {
	moves := []lease.Command{lease.Admit{Name: "a"}}
	retries := func(holder, id string) {
		for slots := range 3 {
			moves = append(moves, lease.Acquire{Name: "a", Holder: holder, RequestID: id, Slots: slots})
		}
	}
	holds, waits := map[string]bool{}, map[string]bool{}
	for l := range w.table.Ascend("") {
		if g := l.Grant; g != nil {
			holds[g.Holder] = true
			retries(g.Holder, g.RequestID)
			moves = append(moves,
				lease.Renew{Name: l.Name, Holder: g.Holder, Token: g.Token},
				lease.Release{Name: l.Name, Holder: g.Holder, Token: g.Token},
				lease.Revoke{Name: l.Name, Token: g.Token, Reason: "stuck"},
				lease.Expire{Name: l.Name, Token: g.Token, Renewal: g.Renewal, Term: searchTerm},
				lease.Expire{Name: l.Name, Token: g.Token, Renewal: g.Renewal - 1, Term: searchTerm},
				lease.Expire{Name: l.Name, Token: g.Token, Renewal: g.Renewal, Term: searchTerm - 1},
				lease.Abandon{Name: "a", Holder: g.Holder, RequestID: g.RequestID, Place: g.Place, Reason: lease.WaitOver},
				lease.Abandon{Name: "a", Holder: g.Holder, RequestID: g.RequestID, Place: g.Place, Reason: lease.ClientGone})
		}
		if c := l.Cooldown; c != nil {
			moves = append(moves, lease.Reopen{Name: l.Name, Token: c.Token}, lease.Reopen{Name: l.Name, Token: c.Token - 1})
		}
	}
	for q := range w.table.AllWaiters() {
		waits[q.Holder] = true
		retries(q.Holder, q.RequestID)
		for _, place := range []uint64{q.Place, q.Place - 1} {
			moves = append(moves, lease.Abandon{Name: "a", Holder: q.Holder, RequestID: q.RequestID, Place: place, Reason: lease.WaitOver})
		}
	}
	for e := range w.table.Ended() {
		moves = append(moves,
			lease.Acquire{Name: "a", Holder: e.Holder, RequestID: e.RequestID, Slots: 2},
			lease.Renew{Name: e.Name, Holder: e.Holder, Token: e.Token},
			lease.Release{Name: e.Name, Holder: e.Holder, Token: e.Token})
	}
	for _, holder := range holders {
		for slots := range 3 {
			for _, delay := range []time.Duration{0, time.Second} {
				c := lease.Acquire{Name: "a", Holder: holder, RequestID: fmt.Sprint("r", w.next().Index), LockDelay: delay, Slots: slots}
				if c.Reclaim = holds[holder]; !waits[holder] {
					moves = append(moves, c)
				}
				if c.Wait = time.Second; !waits[holder] && !holds[holder] {
					moves = append(moves, c)
				}
			}
		}
	}
	return moves
}
