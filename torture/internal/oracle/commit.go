package oracle

import (
	"slices"

	"github.com/hashicorp/raft"

	"leasehold/lease"
)

// commit checks that the process may treat an entry, and all those before it, as committed. It does
// so by sending a commit index, applying the entry, saving a snapshot or acknowledging a grant.
func (p *Process) commit(at Position) {
	h := p.history
	if at.Index > h.highest {
		p.checkMajority(at)
		h.highest = at.Index
	}
	inLog := p.termAt(at.Index) == at.Term
	for at.Term != 0 {
		if known, ok := h.commits[at.Index]; ok {
			if known.term != at.Term {
				p.checker.report(CommitsDiffer, "%s commits %v, but an entry of term %d is committed there", p.name, at, known.term)
			}
			return
		}
		h.commits[at.Index] = commit{term: at.Term, by: p.term}
		if e := h.entries[at]; e != nil && e.first.Entry.Type == raft.LogConfiguration {
			if h.configs = append(h.configs, at.Index); at.Index == slices.Max(h.configs) {
				h.servers = h.configuration(raft.DecodeConfiguration(e.first.Entry.Data))
			}
		}
		if !inLog {
			return
		}
		at = Position{at.Index - 1, p.termAt(at.Index - 1)}
	}
}

// Committed returns the entries that are known to be committed in the first cluster, from entry 1 on.
// The caller must not change them.
func (c *Checker) Committed() (log []*raft.Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for index := uint64(1); len(c.histories) > 0; index++ {
		h := c.histories[0]
		e := h.entries[Position{index, h.commits[index].term}]
		if e == nil {
			break
		}
		log = append(log, e.first.Entry)
	}
	return log
}

// checkMajority checks that a majority has stored an entry. The leader may have counted by any
// configuration that it had between appending the entry and now.
func (p *Process) checkMajority(at Position) {
	var holders []Member
	if e := p.history.entries[at]; e != nil {
		holders = e.holders
	}
	oldest := p.latestConfig(func(c config) bool { return c.Index < at.Index })
	if !slices.ContainsFunc(p.configs, func(c config) bool { return c.Index >= oldest.Index && c.servers.hasMajority(holders) }) {
		p.checker.report(MinorityCommits, "%s commits %v, which only %v of %v have stored", p.name, at, ids(holders), p.servers())
	}
}

func ids(members []Member) []string {
	all := make([]string, len(members))
	for i, m := range members {
		all[i] = m.ID
	}
	return all
}

// hashesCompared is how many of the latest state hashes [Process.Applied] compares. States that
// differ once normally go on differing, so the earlier hashes would add little.
const hashesCompared = 8

// Applied checks the state machine of the process, whose last applied entry is e. The function
// hashAt returns its state hash at a recent index.
func (p *Process) Applied(e lease.Entry, hashAt func(index uint64) (uint64, bool)) {
	p.checker.mu.Lock()
	from := max(p.hashed, e.Index-min(e.Index, hashesCompared)) + 1
	p.hashed = e.Index
	p.checker.mu.Unlock()
	for i := from; i <= e.Index; i++ {
		if hash, ok := hashAt(i); ok {
			p.locked(func() { p.compareHash(i, hash) })
		}
	}
	if from <= e.Index {
		p.locked(func() { p.commit(Position{e.Index, e.Term}) })
	}
}

func (p *Process) compareHash(index, hash uint64) {
	if first, known := p.history.hashes[index]; !known {
		p.history.hashes[index] = hash
	} else if first != hash {
		p.checker.report(StatesDiffer, "%s has the state hash %016x at index %d, another node had %016x", p.name, hash, index, first)
	}
}

// locked runs a check, unless the process belongs to no cluster yet.
func (p *Process) locked(check func()) {
	p.checker.mu.Lock()
	defer p.checker.mu.Unlock()
	if p.history != nil {
		check()
	}
}
