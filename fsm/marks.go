package fsm

import "leasehold/lease"

const (
	// hashesKept is the number of recent entries whose state hashes are kept. It is also the number
	// of checkpoints (see below) whose hashes are kept.
	hashesKept = 1024
	// checkpointEvery defines the checkpoints: the entries whose index is a multiple of this
	// number. Under load, a node forgets the hash of an ordinary entry within milliseconds, before
	// another node can report its hash for comparison. It remembers the hash of a checkpoint for
	// the next 262,144 entries.
	checkpointEvery = 256
)

// Mark is the hash of the state after the entry at Index.
type Mark struct{ Index, Hash uint64 }

// Marks returns the state hashes at the latest checkpoint and at the last applied entry, for
// another node to compare with its own. The Index of a mark is 0 if there is no such entry yet.
func (m *Machine) Marks() [2]Mark {
	m.mu.RLock()
	checkpoint, latest := m.hashes.latestCheckpoint, m.table.Summary()
	m.mu.RUnlock()
	return [2]Mark{checkpoint, {latest.Applied().Index, latest.Hash()}}
}

// HashAt returns the state hash after the entry at index. The hash is available only if this node
// applied the entry recently, or if the entry is a checkpoint that is still kept.
func (m *Machine) HashAt(index uint64) (hash uint64, ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.hashes.at(index)
}

// pastHashes remembers the hashes of earlier states, so that nodes can be compared at an index that
// all of them have applied. Both arrays are ring buffers.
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
