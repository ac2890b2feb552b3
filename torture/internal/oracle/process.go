package oracle

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster"
)

// Process is one run of a node, from its start to its end. It mirrors what is on the node's disk.
type Process struct {
	checker *Checker
	name    string

	// The fields below are guarded by checker.mu.
	member   Member
	history  *history // nil until the node belongs to a cluster
	term     uint64
	snapshot Position
	log      []uint64 // the terms of the entries that follow the snapshot
	configs  []config // every configuration that this process has had, oldest first
	hashed   uint64   // the index up to which its state hashes have been compared

	voters   map[uint64][]Member // who has voted for it, by term
	rejected map[rejection]bool
	decoded  map[string]any // recent short requests, by their bytes
}

type config struct {
	Position
	servers Configuration
	stored  time.Time
	deleted bool // its entry was removed from the log, uncommitted
}

// Start returns a process that is about to start. The name appears in reports.
func (c *Checker) Start(name string) *Process {
	return &Process{checker: c, name: name, voters: map[uint64][]Member{}, rejected: map[rejection]bool{}, decoded: map[string]any{}}
}

// State is what a node has on its disk.
type State struct {
	Member Member
	// Cluster numbers the clusters of a run from 1, in the order in which they formed. It is 0
	// until the node belongs to a cluster.
	Cluster int
	Term    uint64
	Last    Position
	Servers Configuration
}

// State returns what the process has on its disk.
func (p *Process) State() State {
	p.checker.mu.Lock()
	defer p.checker.mu.Unlock()
	return State{p.member, slices.Index(p.checker.histories, p.history) + 1, p.term, p.last(), p.servers()}
}

// CommittedPlace returns the place of the process in the latest configuration that is known to be
// committed in its cluster, whether or not the process has that configuration.
func (p *Process) CommittedPlace() (s Server, isMember bool) {
	p.locked(func() { s, isMember = p.history.servers.Find(p.member) })
	return s, isMember
}

// Proposes returns the configuration in an entry if the process is about to be the first to store
// that entry, which makes it the leader that changes the members.
func (p *Process) Proposes(e *raft.Log) (Configuration, bool) {
	p.checker.mu.Lock()
	defer p.checker.mu.Unlock()
	if e.Type != raft.LogConfiguration || e.Index == 1 || p.history == nil || p.history.entries[Position{e.Index, e.Term}] != nil {
		return nil, false
	}
	return p.history.configuration(raft.DecodeConfiguration(e.Data)), true
}

func (p *Process) last() Position {
	if len(p.log) == 0 {
		return p.snapshot
	}
	return Position{p.snapshot.Index + uint64(len(p.log)), p.log[len(p.log)-1]}
}

// termAt returns the term of an entry, or 0 if it is before the snapshot or after the log.
func (p *Process) termAt(index uint64) uint64 {
	switch {
	case index == p.snapshot.Index:
		return p.snapshot.Term
	case index < p.snapshot.Index || index > p.last().Index:
		return 0
	}
	return p.log[index-p.snapshot.Index-1]
}

// latestConfig returns the newest configuration on the disk that satisfies a condition.
func (p *Process) latestConfig(where func(config) bool) config {
	for _, c := range slices.Backward(p.configs) {
		if !c.deleted && where(c) {
			return c
		}
	}
	return config{}
}

func anyConfig(config) bool { return true }

func (p *Process) servers() Configuration { return p.latestConfig(anyConfig).servers }

func (p *Process) saveIdentity(id cluster.Identity) {
	p.member = Member{id.ID, id.Incarnation}
	if id.Founders != nil && (p.history == nil || !maps.Equal(p.history.founders, id.Founders)) {
		p.history = p.checker.historyOf(id.Founders)
	}
}

func (p *Process) saveTerm(term uint64) {
	if term < p.term {
		p.checker.report(TermGoesBack, "%s saves term %d after term %d", p.name, term, p.term)
	}
	p.term = term
}

// store checks an entry that the process writes.
func (p *Process) store(e *raft.Log) {
	if e.Term > p.term {
		p.checker.report(LaterTerm, "%s stores entry %d of term %d while its saved term is %d", p.name, e.Index, e.Term, p.term)
	}
	if e.Index <= p.snapshot.Index {
		p.checker.report(BelowSnapshot, "%s stores entry %d although it has a snapshot at %d", p.name, e.Index, p.snapshot.Index)
		return
	}
	at, previous := Position{e.Index, e.Term}, p.termAt(e.Index-1)
	known := p.history.entries[at]
	if known == nil {
		known = &entry{first: Stored{p.name, e}, previousTerm: previous}
		p.history.entries[at] = known
	}
	switch first := known.first.Entry; {
	case first.Type != e.Type || !first.AppendedAt.Equal(e.AppendedAt) || !bytes.Equal(first.Data, e.Data):
		p.checker.add(Violation{
			Oracle: LogsDiffer, Entries: []Stored{known.first, {p.name, e}},
			Detail: fmt.Sprintf("%s and %s store different contents as %v", known.first.Node, p.name, at),
		})
	case previous != 0 && known.previousTerm != 0 && previous != known.previousTerm:
		p.checker.report(LogsDiffer, "%v follows an entry of term %d on %s, and of term %d on %s", at, previous, p.name, known.previousTerm, known.first.Node)
	}
	if !slices.Contains(known.holders, p.member) {
		known.holders = append(known.holders, p.member)
	}
	p.append(e)
}

// append adds an entry that follows the snapshot to the mirror. Entries in a gap get term 0.
func (p *Process) append(e *raft.Log) {
	p.truncate(e.Index)
	for p.last().Index+1 < e.Index {
		p.log = append(p.log, 0)
	}
	p.log = append(p.log, e.Term)
	if e.Type == raft.LogConfiguration {
		p.addConfig(Position{e.Index, e.Term}, raft.DecodeConfiguration(e.Data))
	}
}

func (p *Process) addConfig(at Position, c raft.Configuration) {
	p.configs = append(p.configs, config{Position: at, servers: p.history.configuration(c), stored: time.Now()})
}

// truncate removes the entries from an index on, which must be after the snapshot.
func (p *Process) truncate(from uint64) {
	if from > p.last().Index {
		return
	}
	p.log = p.log[:from-p.snapshot.Index-1]
	for i := range p.configs {
		p.configs[i].deleted = p.configs[i].deleted || p.configs[i].Index >= from
	}
}

// deleteRange checks a deletion. A node may lose a committed entry only to a leader of a term
// before the commit, which means that the node was not part of the majority.
func (p *Process) deleteRange(first, last uint64) {
	if last <= p.snapshot.Index {
		return
	}
	first = max(first, p.snapshot.Index+1)
	for i := first; i <= min(last, p.last().Index); i++ {
		if c, ok := p.history.commits[i]; ok && c.term == p.termAt(i) && c.by <= p.term {
			p.checker.report(CommitDeleted, "%s deletes the committed entry %d; its snapshot is at %d", p.name, i, p.snapshot.Index)
			break
		}
	}
	p.truncate(first)
}

// saveSnapshot checks a complete snapshot, which the process has either taken or received.
func (p *Process) saveSnapshot(meta raft.SnapshotMeta) {
	p.commit(Position{meta.Index, meta.Term})
	for _, index := range p.history.configs {
		if meta.ConfigurationIndex < index && index <= meta.Index {
			p.checker.report(MembersGoBack, "%s saves a snapshot at %d with the members of entry %d, which entry %d has superseded",
				p.name, meta.Index, meta.ConfigurationIndex, index)
		}
	}
	p.adoptSnapshot(meta)
}

// adoptSnapshot moves the start of the mirror. Only entries that continue the snapshot remain.
func (p *Process) adoptSnapshot(meta raft.SnapshotMeta) {
	if meta.Index <= p.snapshot.Index {
		return
	}
	if p.termAt(meta.Index) == meta.Term {
		p.log = p.log[meta.Index-p.snapshot.Index:]
	} else {
		p.truncate(p.snapshot.Index + 1)
		p.addConfig(Position{meta.ConfigurationIndex, meta.Term}, meta.Configuration)
	}
	p.snapshot = Position{meta.Index, meta.Term}
}
