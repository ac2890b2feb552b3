package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"leasehold/cluster/internal/raftfix"
	"leasehold/cluster/internal/replica"
	"leasehold/faults"
)

// Manual drives a node in manual mode, in which the node neither starts an election nor gives up its
// leadership by itself. Its methods are safe for concurrent use. docs/use/faults.md describes the mode.
type Manual struct {
	node     *Node
	raft     *raftfix.Manual
	stopping atomic.Bool
}

// Manual returns the node's controls, or nil unless Config.Manual is set.
func (n *Node) Manual() *Manual { return n.manual }

// newShim returns the node's shim. In manual mode, it also sets n.manual.
func (n *Node) newShim(cfg raftfix.Config) *raftfix.Shim {
	if !n.cfg.Manual {
		return raftfix.New(cfg)
	}
	n.manual = &Manual{node: n}
	shim, controls := raftfix.NewManual(cfg, n.manual.link)
	n.manual.raft = controls
	return shim
}

// link derives the state of a link from the faults. The newest limit applies.
func (m *Manual) link(member raft.ServerID) raftfix.Link {
	peer := replica.NodeID(member)
	link := raftfix.Link{Limit: math.MaxUint64}
	for a := range m.node.cfg.Lab.OnLink(peer, faults.Out) {
		switch a.Fault.Kind {
		case faults.Cut:
			link.Cut = true
		case faults.EntryLimit:
			link.Limit = uint64(a.Fault.Index)
		}
	}
	// A node that stops heals its faults, even if it could not resign in time. It sets stopping first.
	link.Cut = link.Cut || m.stopping.Load()
	return link
}

// Timeout fires the node's election timer, and returns the term of the election. The error is an
// *[Unsafe] or an *[Unavailable], and means that no election was started.
func (m *Manual) Timeout(ctx context.Context) (term uint64, err error) {
	if err := m.checkRunning(); err != nil {
		return 0, err
	}
	ctx, cancel := withResponseTimeout(ctx)
	defer cancel()
	if term, err = m.raft.Timeout(ctx); err != nil {
		return 0, &Unsafe{fmt.Sprintf("%s cannot start an election, because %v", m.node.cfg.ID, err)}
	}
	return term, nil
}

// Compact replaces the entries that the node has applied with a snapshot, and returns the index of the
// snapshot's last entry.
func (m *Manual) Compact(ctx context.Context) (index uint64, err error) {
	n := m.node
	if err := m.checkRunning(); err != nil {
		return 0, err
	}
	switch err = n.shim.Await(ctx, func() raft.Future { return n.raft.Snapshot() }); {
	case err == nil:
		return n.Status().SnapshotIndex, nil
	case ctx.Err() != nil:
		return 0, &Unknown{err}
	case errors.Is(err, raft.ErrNothingNewToSnapshot):
		err = errors.New("it has applied no entry since it started; a leader must first tell it which entries are committed")
	}
	return 0, &Unsafe{fmt.Sprintf("%s cannot take a snapshot: %v", n.cfg.ID, err)}
}

func (m *Manual) checkRunning() error {
	switch {
	case m.stopping.Load():
		return &Unavailable{NoLeader, m.node.cfg.ID + " is shutting down"}
	case !m.node.replica.Started():
		return m.node.noLeaderError()
	}
	return nil
}

// stop ends the node's leadership or candidacy without a successor. It does nothing if m is nil.
//
// A node that shuts down calls it before it heals its faults, which would release the entries that a
// limit holds back. Resigning also ends the pending proposals, as CheckQuorum does in normal mode.
func (m *Manual) stop(ctx context.Context) {
	if m == nil {
		return
	}
	m.stopping.Store(true)
	if m.node.replica.Started() && m.node.Err() == nil {
		ctx, cancel := withResponseTimeout(ctx)
		defer cancel()
		m.raft.Resign(ctx)
	}
}
