package cluster

import (
	"context"
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"leasehold/fsm"
)

// stateMachine is the raft.FSM of a node. It passes commands to [fsm.Machine], and itself records
// committed configurations and the applied index.
type stateMachine struct {
	*fsm.Machine
	node *Node
}

var (
	_ raft.BatchingFSM        = (*stateMachine)(nil)
	_ raft.ConfigurationStore = (*stateMachine)(nil)
)

// ApplyBatch implements raft.BatchingFSM. Batches are cheaper than single entries, because Raft
// records metrics for every call. Raft includes configuration entries in the batch.
func (m *stateMachine) ApplyBatch(logs []*raft.Log) []any {
	m.node.work.apply.start()
	defer m.node.work.apply.stop()
	results := make([]any, len(logs))
	for i, l := range logs {
		if l.Type == raft.LogConfiguration {
			m.StoreConfiguration(l.Index, raft.DecodeConfiguration(l.Data))
			continue
		}
		results[i] = m.Apply(l)
	}
	m.node.progress.advance(logs[len(logs)-1].Index)
	return results
}

// StoreConfiguration implements raft.ConfigurationStore.
func (m *stateMachine) StoreConfiguration(index uint64, c raft.Configuration) {
	m.node.replica.SetCommitted(c.Servers, index)
}

// Restore implements raft.FSM. Raft always restores the newest snapshot in the store, so Restore
// takes the committed configuration from the metadata of that snapshot.
func (m *stateMachine) Restore(in io.ReadCloser) error {
	if err := m.Machine.Restore(in); err != nil {
		return err
	}
	m.node.progress.advance(m.node.Applied().Index)
	if kept, err := m.node.replica.Stores.Snapshots.List(); err == nil && len(kept) > 0 {
		m.node.replica.SetCommitted(kept[0].Configuration.Servers, kept[0].ConfigurationIndex)
	}
	return nil
}

// progress tracks the index of the last entry that the state machine has applied. Two similar
// indexes exist, but neither is suitable: Raft's AppliedIndex includes entries that are still
// queued for the state machine, and the table's index omits configuration entries.
type progress struct {
	mu       sync.Mutex    // guards the fields below
	index    uint64        // index of the last applied command or configuration
	advanced chan struct{} // closed when index changes; nil while nobody waits
}

func (p *progress) advance(index uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.index = index
	if p.advanced != nil {
		close(p.advanced)
		p.advanced = nil
	}
}

// await returns nil once the entry at index has been applied. If ctx ends first, it returns the
// context's cause.
func (p *progress) await(ctx context.Context, index uint64) error {
	for {
		p.mu.Lock()
		if p.index >= index {
			p.mu.Unlock()
			return nil
		}
		if p.advanced == nil {
			p.advanced = make(chan struct{})
		}
		advanced := p.advanced
		p.mu.Unlock()
		select {
		case <-advanced:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
