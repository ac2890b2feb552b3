package check_test

import (
	"bytes"
	"container/heap"
	"fmt"
	"math/rand/v2"
	"time"

	"leasehold/fsm"
	"leasehold/lease"
	"leasehold/torture/history"
)

// simulation models a small cluster and its clients on a simulated clock. It applies one entry at a
// time to a real lease table, behind a network that delays and loses messages. The history that it
// records is correct by construction.
type simulation struct {
	rng *rand.Rand
	rec *history.Recorder
	now time.Duration
	due timers

	table       lease.Table
	index, term uint64
	follower    lease.Table
	log         []history.Entry // not yet applied by the follower
	waiting     map[history.Attempt][]*flight
	ids         int
	length      time.Duration
	pace        int // maximum pause between two operations of a client, in milliseconds
	snapshotAt  uint64
	start       *history.Start // the state at index snapshotAt
	slots       bool           // most acquires request slots
	busy        bool           // maximizes the number of calls: fewer losses, waits and pauses, and a fast network
}

const (
	simLength  = 12 * time.Second
	simTimeout = 700 * time.Millisecond
)

var simNames = []string{"a", "b", "jobs/c", "jobs/d"}

// simulate runs six clients for simLength and returns the recorded history.
func simulate(seed uint64) *history.History {
	w := &simulation{rng: rand.New(rand.NewPCG(seed, 7)), rec: history.NewRecorder(nil), term: 1, length: simLength}
	w.rec.Add(history.Run{Title: "simulated", Seed: seed})
	return w.run(6, 150)
}

// run simulates the given number of clients until the end of the run, and returns the history.
func (w *simulation) run(clients, pace int) *history.History {
	w.pace, w.waiting = pace, make(map[history.Attempt][]*flight)
	w.lead()
	for i := range clients {
		c := &simClient{w: w, name: fmt.Sprintf("c%d", i), tokens: map[string]uint64{}, ttls: map[string]time.Duration{}}
		w.after(w.between(0, 100), c.act)
	}
	w.after(w.between(2000, 4000), w.changeLeader)
	w.after(50*time.Millisecond, w.sample)
	w.after(500*time.Millisecond, w.probe)
	w.after(time.Second, w.loseResponse)
	for w.due.Len() > 0 {
		next := heap.Pop(&w.due).(timer)
		w.now = next.at
		next.do()
	}
	w.catchUp(len(w.log))
	w.sampleNode("n1", &w.table)
	w.sampleNode("n2", &w.follower)
	w.rec.Add(history.End{At: w.now, LogComplete: true})
	return w.rec.History()
}

func (w *simulation) between(lo, hi int) time.Duration {
	return time.Duration(lo*1000+w.rng.IntN((hi-lo)*1000)) * time.Microsecond
}

func (w *simulation) chance(percent int) bool { return w.rng.IntN(100) < percent }

// trouble is like chance, but its probability is 30 times lower in a busy run.
func (w *simulation) trouble(percent int) bool {
	if w.busy {
		return w.rng.IntN(3000) < percent
	}
	return w.chance(percent)
}

// hop returns a random one-way network delay.
func (w *simulation) hop() time.Duration {
	if w.busy {
		return w.between(1, 4)
	}
	return w.between(1, 30)
}

func (w *simulation) after(d time.Duration, do func()) {
	w.ids++
	heap.Push(&w.due, timer{w.now + d, w.ids, do})
}

// over reports whether clients must stop starting operations. Calls in flight still complete.
func (w *simulation) over() bool { return w.now > w.length }

// apply commits a command and handles its effects: it sets deadlines, records events and responds to
// waiters.
func (w *simulation) apply(c lease.Command) lease.Result {
	w.index++
	e := history.Entry{Node: "n1", Index: w.index, Term: w.term, At: 1_700_000_000_000 + w.now.Milliseconds(), Kind: "command", Command: c}
	w.rec.Add(e)
	w.log = append(w.log, e)
	if w.chance(70) {
		w.catchUp(w.rng.IntN(len(w.log) + 1))
	}
	r := w.table.Apply(lease.Entry{Index: e.Index, Term: e.Term, At: e.At}, c)
	if e.Index == w.snapshotAt {
		var data bytes.Buffer
		if err := fsm.WriteSnapshot(&data, w.table.Snapshot()); err != nil {
			panic(err)
		}
		w.start = &history.Start{Node: "n1", Index: e.Index, Snapshot: data.Bytes()}
	}
	w.arm(r.Lease)
	for _, l := range r.Others {
		w.arm(l)
	}
	for _, one := range r.Each {
		w.arm(one.Lease)
	}
	given := history.Stream{Client: "watcher", After: e.Index - 1, UpTo: e.Index}
	for _, ev := range r.Events {
		given.Events = append(given.Events, history.Event{Index: ev.Index, Kind: string(ev.Kind), Name: ev.Name, Token: ev.Token})
	}
	w.rec.Add(given)
	for _, ev := range r.Events {
		name, _ := lease.SplitSlot(ev.Name)
		a := history.Attempt{Name: name, Holder: ev.Holder, RequestID: ev.RequestID}
		if (ev.Kind == lease.KindGranted && ev.Place != 0) || ev.Kind == lease.KindAbandoned {
			for _, f := range w.waiting[a] {
				f.endWait(r.For(ev.Name))
			}
			delete(w.waiting, a)
		}
	}
	return r
}

func (w *simulation) catchUp(n int) {
	for _, e := range w.log[:n] {
		if e.Command != nil {
			w.follower.Apply(lease.Entry{Index: e.Index, Term: e.Term, At: e.At}, e.Command)
		}
	}
	w.log = w.log[n:]
}

// arm schedules the Expire, Admit or Reopen that a lease needs next. As on a real leader, the timers
// for Expire and Reopen are valid only in the current term.
func (w *simulation) arm(l *lease.Lease) {
	term := w.term
	switch l.State() {
	case lease.Held:
		g := l.Grant
		w.after(g.TTL+w.between(0, 40), func() {
			if live := w.table.Get(l.Name).Live(g.Token); live != nil && live.Renewal == g.Renewal && w.term == term {
				w.apply(lease.Expire{Name: l.Name, Token: g.Token, Renewal: g.Renewal, Term: term})
			}
		})
	case lease.Shared:
		if l.Sharing.Ready != 0 {
			w.after(w.between(0, 40), func() { w.apply(lease.Admit{Name: l.Name}) })
		}
	case lease.Cooling:
		cool := l.Cooldown
		w.after(cool.Delay+w.between(0, 40), func() {
			if now := w.table.Get(l.Name); now.State() == lease.Cooling && now.Cooldown.Token == cool.Token && w.term == term {
				w.apply(lease.Reopen{Name: l.Name, Token: cool.Token})
			}
		})
	}
}

func (w *simulation) lead() {
	w.index++
	noop := history.Entry{Node: "n1", Index: w.index, Term: w.term, Kind: "noop"}
	w.rec.Add(noop)
	w.log = append(w.log, noop)
	w.rec.Add(history.Leadership{At: w.now, Node: w.leader(), Term: w.term})
	w.apply(lease.Lead{Node: w.leader(), Address: "127.0.0.1:1", ClusterID: "c"})
	for l := range w.table.Ascend("") {
		w.arm(l)
	}
}

func (w *simulation) leader() string { return fmt.Sprintf("n%d", w.term%3+1) }

// changeLeader starts a new term. It also applies an Expire from the old term, which must have no
// effect.
func (w *simulation) changeLeader() {
	w.term++
	w.lead()
	for l := range w.table.Ascend("") {
		if l.Grant != nil {
			w.apply(lease.Expire{Name: l.Name, Token: l.Grant.Token, Renewal: l.Grant.Renewal, Term: w.term - 1})
			break
		}
	}
	if !w.over() {
		w.after(w.between(2000, 4000), w.changeLeader)
	}
}

func (w *simulation) sample() {
	w.sampleNode("n1", &w.table)
	w.sampleNode("n2", &w.follower)
	if !w.over() {
		w.after(w.between(40, 120), w.sample)
	}
}

func (w *simulation) sampleNode(node string, t *lease.Table) {
	at := t.Applied().Index
	w.rec.Add(history.Sample{At: w.now, Node: node, Term: w.term, Role: "follower", Applied: at, Marks: []history.Mark{{Index: at, Hash: history.Hash(t.Hash())}}})
}

func (w *simulation) probe() {
	w.ids++
	name := fmt.Sprintf("probe/%d", w.ids)
	op := history.Operation{Client: "probe", Kind: history.Acquire, Name: name, Holder: "probe", RequestID: "p", TTL: 200 * time.Millisecond, Probe: true}
	w.call(op, true, func(history.Operation) {
		if !w.over() {
			w.after(w.between(300, 600), w.probe)
		}
	})
}

// loseResponse breaks the connection of an acquire. The client then looks up the outcome of its
// request.
func (w *simulation) loseResponse() {
	op := history.Operation{Client: "unlucky", Kind: history.Acquire, Name: "unlucky", Holder: "unlucky", RequestID: "1", TTL: 200 * time.Millisecond, Call: w.now}
	f := &flight{w: w, op: op, lost: true, done: func(history.Operation) {
		w.call(history.Operation{Client: op.Client, Kind: history.Lookup, Name: op.Name, Holder: op.Holder, RequestID: op.RequestID}, true, func(history.Operation) {})
	}}
	w.after(w.hop(), f.serve)
}

type timer struct {
	at  time.Duration
	seq int
	do  func()
}

// timers implements heap.Interface, with the earliest timer first.
type timers []timer

func (t timers) Len() int { return len(t) }
func (t timers) Less(i, j int) bool {
	if t[i].at != t[j].at {
		return t[i].at < t[j].at
	}
	return t[i].seq < t[j].seq
}
func (t timers) Swap(i, j int) { t[i], t[j] = t[j], t[i] }
func (t *timers) Push(x any)   { *t = append(*t, x.(timer)) }
func (t *timers) Pop() any {
	old := *t
	last := old[len(old)-1]
	*t = old[:len(old)-1]
	return last
}
