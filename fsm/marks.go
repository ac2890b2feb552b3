package fsm

import "leasehold/lease"

const (
	// hashesKept is the number of recent entries, and of checkpoints, whose hashes are kept.
	hashesKept = 1024
	// checkpointEvery is the distance between checkpoints. Under load, a node forgets the hash of
	// an ordinary entry within milliseconds, before another node can report its own. It remembers
	// the hash of a checkpoint for the next 262,144 entries.
	checkpointEvery = 256
)

// Mark is the hash of the state after the entry at Index.
type Mark struct{ Index, Hash uint64 }

// Marks returns the hashes that another node should compare with its own: those of the latest
// checkpoint and of the latest entry. An Index is 0 if there is no such entry yet.
func (m *Machine) Marks() [2]Mark {
	m.mu.RLock()
	checkpoint, latest := m.hashes.latestCheckpoint, m.table.Summary()
	m.mu.RUnlock()
	return [2]Mark{checkpoint, {latest.Applied().Index, latest.Hash()}}
}

// HashAt returns the state hash after the entry at index, if this node applied that entry
// recently, or if it is a checkpoint that is still kept.
func (m *Machine) HashAt(index uint64) (hash uint64, ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.hashes.at(index)
}

// pastHashes remembers earlier states, so that nodes can be compared at an index that all of
// them have passed. Both arrays are ring buffers.
type pastHashes struct {
	recent           [hashesKept]lease.Summary // hashed only on demand
	checkpoints      [hashesKept]Mark
	latestCheckpoint Mark
}

func (p *pastHashes) add(t *lease.Table) {
	index := t.Applied().Index
	p.recent[index%hashesKept] = t.Summary()
	if index%checkpointEvery == 0 {
		p.latestCheckpoint = Mark{index, t.Hash()}
		p.checkpoints[index/checkpointEvery%hashesKept] = p.latestCheckpoint
	}
}

func (p *pastHashes) at(index uint64) (hash uint64, ok bool) {
	if index == 0 {
		return 0, false
	}
	if state := p.recent[index%hashesKept]; state.Applied().Index == index {
		return state.Hash(), true
	}
	if mark := p.checkpoints[index/checkpointEvery%hashesKept]; mark.Index == index {
		return mark.Hash, true
	}
	return 0, false
}
