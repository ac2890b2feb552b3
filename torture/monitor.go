package torture

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/torture/history"
	"leasehold/torture/work"
)

// How often nodes are polled for what is new in their logs, which snapshots soon cut off, and
// how often their status is recorded.
const (
	pollInterval   = 25 * time.Millisecond
	sampleInterval = 100 * time.Millisecond
)

// monitor reads the logs of the nodes, and how they see themselves.
type monitor struct {
	cluster *cluster
	log     *work.Log
	all     []*nodeMonitor
}

// nodeMonitor is the part of the monitor for one node.
type nodeMonitor struct {
	*monitor
	node      *node
	collector history.Collector

	mu      sync.Mutex // guards what follows; also one poll at a time
	last    wire.Status
	at      time.Duration // of last
	sampled time.Duration
	held    uint64 // messages that its link faults hold back
	// installed is the index up to which the state came with a snapshot of a leader. The
	// log does not count there: it may hold entries that were never committed and were
	// passed over.
	installed uint64
	known     uint64        // of the snapshots that arrived, so many are accounted for
	unclear   time.Duration // since when it has not been known where a snapshot came from
}

func newMonitor(c *cluster, log *work.Log) *monitor {
	w := &monitor{cluster: c, log: log}
	for _, n := range c.nodes {
		one := &nodeMonitor{monitor: w, node: n}
		one.collector = history.Collector{Node: n.id, To: log.Recorder, Fetch: one.fetch}
		w.all = append(w.all, one)
	}
	return w
}

// watch asks all nodes until ctx ends.
func (m *monitor) watch(ctx context.Context) {
	var all sync.WaitGroup
	for _, one := range m.all {
		all.Go(func() {
			for work.Sleep(ctx, pollInterval) {
				_ = one.poll(ctx) // a node may well be down
			}
		})
	}
	all.Wait()
}

// leader is the node that led when it was asked last, in the highest term; empty if
// nobody has said so for a while.
func (m *monitor) leader() (id string) {
	const fresh = 500 * time.Millisecond
	term := uint64(0)
	for _, one := range m.all {
		one.mu.Lock()
		if s := one.last; s.Role == "leader" && s.Term > term && m.log.Now()-one.at < fresh {
			id, term = s.ID, s.Term
		}
		one.mu.Unlock()
	}
	return id
}

// term is the highest that a node has spoken of.
func (m *monitor) term() (highest uint64) {
	for _, one := range m.all {
		one.mu.Lock()
		highest = max(highest, one.last.Term)
		one.mu.Unlock()
	}
	return highest
}

// poll asks a node for what is new.
func (m *nodeMonitor) poll(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.collector.Collect(ctx)
}

// errUnclearSnapshot: it is not yet known where a snapshot came from.
var errUnclearSnapshot = errors.New("cannot determine whether a snapshot was taken locally or installed")

// fetch implements history.Fetch. The lock is held.
func (m *nodeMonitor) fetch(ctx context.Context, from uint64, limit int) (history.Page, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	status, err := m.cluster.api.Status(ctx, m.node.address)
	if err != nil {
		return history.Page{}, err
	}
	m.sample(ctx, status)
	page := history.Page{Applied: status.AppliedIndex}
	if status.AppliedIndex < from {
		return page, nil
	}
	log, err := m.cluster.api.Log(ctx, m.node.address, from, limit)
	if err != nil {
		return history.Page{}, err
	}
	if err := m.checkSnapshot(status, from); err != nil {
		return history.Page{}, err
	}
	page.First = max(log.First, m.installed+1)
	for _, e := range log.Entries {
		if e.Index < page.First || e.Index > page.Applied {
			continue
		}
		entry, err := history.FromWire(e)
		if err != nil {
			return history.Page{}, err
		}
		page.Entries = append(page.Entries, entry)
	}
	return page, nil
}

// checkSnapshot finds out whether unread entries may be older than a snapshot that the node
// got from a leader.
func (m *nodeMonitor) checkSnapshot(status wire.Status, from uint64) error {
	const timeout = 2 * time.Second
	own, arrived, _ := m.node.output.snapshots(status.SnapshotIndex)
	switch {
	case status.SnapshotIndex < from || own && arrived == m.known:
		m.unclear = 0
		return nil
	case arrived == m.known && m.unclear == 0:
		m.unclear = m.at
		return errUnclearSnapshot
	case arrived == m.known && m.at-m.unclear < timeout:
		return errUnclearSnapshot // a line of the node's output will tell
	}
	m.known, m.installed, m.unclear = arrived, status.SnapshotIndex, 0
	return nil
}

// sample records how a node sees itself, now and then.
func (m *nodeMonitor) sample(ctx context.Context, s wire.Status) {
	now := m.log.Now()
	m.last, m.at = s, now
	if now-m.sampled < sampleInterval {
		return
	}
	m.sampled = now
	if f, err := m.cluster.api.Faults(ctx, m.node.address); err == nil {
		m.held = f.HeldBack
	}
	hash, err := strconv.ParseUint(s.StateHash, 16, 64)
	if err != nil {
		return
	}
	_, _, installed := m.node.output.snapshots(s.SnapshotIndex)
	m.log.Add(history.Sample{
		At: now, Node: s.ID, Term: s.Term, Role: s.Role, Applied: s.AppliedIndex, Snapshot: s.SnapshotIndex,
		Marks: []history.Mark{{Index: s.AppliedIndex, Hash: history.Hash(hash)}}, Installed: installed, Dropped: m.held,
	})
}

// finish reads what has not been read of the logs.
func (m *monitor) finish(ctx context.Context) error {
	var failed []error
	for _, one := range m.all {
		one.sampled = 0
		failed = append(failed, one.poll(ctx))
	}
	return errors.Join(failed...)
}
