package check

import (
	"bytes"
	"fmt"
	"sort"

	"leasehold/fsm"
	"leasehold/lease"
	"leasehold/torture/history"
)

// step is one log entry, together with its result in the replay.
type step struct {
	entry  history.Entry
	result lease.Result // zero for Raft's own entries
	hash   history.Hash // state hash after the entry
}

// replay is the result of applying the log to an empty lease table, or to the snapshot from which
// the log starts. It provides the result of each entry, and the state of each lease and register at
// each index.
type replay struct {
	start     *lease.Table // a copy of the table before the first step; nil if the table was empty
	steps     []step
	first     uint64 // index of the first step
	last      uint64 // index of the last step
	leases    map[string][]version[*lease.Lease]
	slots     map[string][]string // the names of each lease's slots that occur in leases
	registers map[string][]version[*lease.Register]
	leads     []uint64 // indexes at which a leader took over
	leadTerm  uint64   // term of the last entry in leads
	grants    map[uint64]grantAt
	attempts  map[history.Attempt][]uint64 // the tokens that were granted to each request
}

// version is the state of a lease or register from the given index onward. The lease table never
// modifies a record, so a version can keep a pointer instead of a copy.
type version[T any] struct {
	index uint64
	state T
}

// grantAt is a grant in its initial state, with the name of its lease.
type grantAt struct {
	*lease.Grant
	name string
}

// newReplay replays a log. If that is impossible, it returns nil and the reason.
func newReplay(h *history.History, log history.Log) (*replay, string) {
	switch {
	case len(h.Entries) == 0:
		return nil, "the history has no log"
	case len(log.Conflicts) > 0:
		return nil, "nodes have different logs"
	case len(log.Gaps) > 0:
		return nil, fmt.Sprintf("entries before index %d of the log were not read in time", log.Gaps[0])
	}
	table, r := new(lease.Table), &replay{
		leases:    make(map[string][]version[*lease.Lease]),
		slots:     make(map[string][]string),
		registers: make(map[string][]version[*lease.Register]),
		grants:    make(map[uint64]grantAt),
		attempts:  make(map[history.Attempt][]uint64),
	}
	entries, from := log.Entries, uint64(0)
	if h.Start != nil && entries[0].Index > 1 {
		var err error
		if table, err = fsm.ReadSnapshot(bytes.NewReader(h.Start.Snapshot)); err == nil {
			r.start, err = fsm.ReadSnapshot(bytes.NewReader(h.Start.Snapshot))
		}
		if err != nil {
			return nil, fmt.Sprintf("the snapshot that the log starts from cannot be read: %v", err)
		}
		from = h.Start.Index
		r.begin(table)
	}
	skip := sort.Search(len(entries), func(i int) bool { return entries[i].Index > from })
	entries = entries[skip:]
	if len(entries) == 0 || entries[0].Index != from+1 {
		return nil, fmt.Sprintf("the log after index %d was not read in time", from)
	}
	r.first, r.last = entries[0].Index, entries[len(entries)-1].Index
	for _, e := range entries {
		r.apply(table, e)
	}
	return r, ""
}

// begin records the leases and registers of the snapshot from which the log starts.
func (r *replay) begin(t *lease.Table) {
	for l := range t.Ascend("") {
		r.noteLease(0, l.Name, l)
		if g := l.Grant; g != nil {
			r.granted(l.Name, g)
		}
	}
	for reg := range t.Snapshot().AllRegisters() {
		r.registers[reg.Name] = append(r.registers[reg.Name], version[*lease.Register]{0, reg})
	}
}

func (r *replay) granted(name string, g *lease.Grant) {
	r.grants[g.Token] = grantAt{g, name}
	a := history.Attempt{Name: baseOf(name), Holder: g.Holder, RequestID: g.RequestID}
	r.attempts[a] = append(r.attempts[a], g.Token)
}

func (r *replay) apply(t *lease.Table, e history.Entry) {
	s := step{entry: e}
	if e.Command != nil {
		s.result = t.Apply(lease.Entry{Index: e.Index, Term: e.Term, At: e.At}, e.Command)
		if _, ok := e.Command.(lease.Lead); ok && r.leadTerm < e.Term { // only the first Lead of a term counts
			r.leadTerm = e.Term
			r.leads = append(r.leads, e.Index)
		}
		r.note(e.Index, s.result)
		for _, one := range s.result.Each {
			r.note(e.Index, one)
		}
		for _, ev := range s.result.Events {
			if ev.Kind == lease.KindGranted {
				r.granted(ev.Name, s.result.For(ev.Name).Lease.Grant)
			}
		}
	}
	s.hash = history.Hash(t.Hash())
	r.steps = append(r.steps, s)
}

func (r *replay) note(index uint64, res lease.Result) {
	if res.Name != "" {
		r.noteLease(index, res.Name, res.Lease)
	}
	for _, l := range res.Others {
		r.noteLease(index, l.Name, res.For(l.Name).Lease)
	}
	if res.Register != nil {
		r.registers[res.Register.Name] = append(r.registers[res.Register.Name], version[*lease.Register]{index, res.Register})
	}
}

func (r *replay) noteLease(index uint64, name string, l *lease.Lease) {
	if base := baseOf(name); base != name && r.leases[name] == nil {
		r.slots[base] = append(r.slots[base], name)
	}
	r.leases[name] = append(r.leases[name], version[*lease.Lease]{index, l})
}

// at returns the step at index, or nil if the replay does not include that index.
func (r *replay) at(index uint64) *step {
	if index < r.first || index > r.last {
		return nil
	}
	return &r.steps[index-r.first]
}

// expiries returns the steps at which grants expired, by token.
func (r *replay) expiries() map[uint64]*step {
	byToken := make(map[uint64]*step)
	for i := range r.steps {
		s := &r.steps[i]
		if c, ok := s.entry.Command.(lease.Expire); ok && s.result.Err == nil {
			byToken[c.Token] = s
		}
	}
	return byToken
}

// lease returns the state of a lease at index, or nil if the lease was free.
func (r *replay) lease(name string, index uint64) *lease.Lease {
	return latest(r.leases[name], index)
}

// withSlots returns the states at index of a lease and of its slots, omitting those that were free.
func (r *replay) withSlots(name string, index uint64) (all []*lease.Lease) {
	for _, name := range append([]string{name}, r.slots[name]...) {
		if l := r.lease(name, index); l != nil {
			all = append(all, l)
		}
	}
	return all
}

// register returns the state of a register at index, or nil if it had not been written yet.
func (r *replay) register(name string, index uint64) *lease.Register {
	return latest(r.registers[name], index)
}

func latest[T any](versions []version[T], index uint64) (state T) {
	i := sort.Search(len(versions), func(i int) bool { return versions[i].index > index })
	if i == 0 {
		return state
	}
	return versions[i-1].state
}

// lead returns the index at which the leader that appended the given index took over, or 0 if that
// is unknown.
func (r *replay) lead(index uint64) uint64 {
	i := sort.Search(len(r.leads), func(i int) bool { return r.leads[i] > index })
	if i == 0 {
		return 0
	}
	return r.leads[i-1]
}
