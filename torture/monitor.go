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

// The logs are polled often, because compaction soon removes their entries. The status of a node is
// recorded less often.
const (
	pollInterval   = 25 * time.Millisecond
	sampleInterval = 100 * time.Millisecond
)

// monitor records the logs and the status of the nodes.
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

	mu      sync.Mutex // guards the fields below, and is held during a poll
	last    wire.Status
	at      time.Duration // when last was received
	sampled time.Duration // when the latest sample was recorded
	held    uint64        // number of messages that the node's link faults have held back
	// installed is the index of the latest snapshot from a leader. The log is unreliable up to that
	// index, because it may still hold entries that were never committed.
	installed uint64
	known     uint64        // number of received snapshots that installed accounts for
	unclear   time.Duration // since when the origin of a snapshot has been unknown, or 0
}

func newMonitor(c *cluster, log *work.Log) *monitor {
	w := &monitor{cluster: c, log: log}
	for _, n := range c.Nodes {
		one := &nodeMonitor{monitor: w, node: n}
		one.collector = history.Collector{Node: n.ID, To: log.Recorder, Fetch: one.fetch}
		w.all = append(w.all, one)
	}
	return w
}

// watch polls all nodes until ctx ends.
func (m *monitor) watch(ctx context.Context) {
	var all sync.WaitGroup
	for _, one := range m.all {
		all.Go(func() {
			for work.Sleep(ctx, pollInterval) {
				_ = one.poll(ctx) // the node may be down
			}
		})
	}
	all.Wait()
}

// leader returns the node that leads in the highest term, according to the latest poll. It returns
// "" if no node has recently reported that it leads.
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

// term returns the highest term in the latest status of any node.
func (m *monitor) term() (highest uint64) {
	for _, one := range m.all {
		one.mu.Lock()
		highest = max(highest, one.last.Term)
		one.mu.Unlock()
	}
	return highest
}

// poll records the node's status and its new log entries.
func (m *nodeMonitor) poll(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.collector.Collect(ctx)
}

// errUnclearSnapshot postpones reading the log until the node's output shows where a snapshot came
// from.
var errUnclearSnapshot = errors.New("cannot determine whether a snapshot was taken locally or installed")

// fetch implements [history.Fetch]. The caller holds m.mu.
func (m *nodeMonitor) fetch(ctx context.Context, from uint64, limit int) (history.Page, error) {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	status, err := m.cluster.API.Status(ctx, m.node.Address)
	if err != nil {
		return history.Page{}, err
	}
	m.sample(ctx, status)
	page := history.Page{Applied: status.AppliedIndex}
	if status.AppliedIndex < from {
		return page, nil
	}
	log, err := m.cluster.API.Log(ctx, m.node.Address, from, limit)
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

// checkSnapshot advances m.installed if a snapshot from a leader may cover unread entries. If the
// origin of a snapshot stays unknown, checkSnapshot assumes that it came from a leader.
func (m *nodeMonitor) checkSnapshot(status wire.Status, from uint64) error {
	const timeout = 2 * time.Second
	own, arrived, _ := m.cluster.outputs[m.node].snapshots(status.SnapshotIndex)
	switch {
	case status.SnapshotIndex < from || own && arrived == m.known:
		m.unclear = 0
		return nil
	case arrived == m.known && m.unclear == 0:
		m.unclear = m.at
		return errUnclearSnapshot
	case arrived == m.known && m.at-m.unclear < timeout:
		return errUnclearSnapshot // the node's output may still show the origin
	}
	m.known, m.installed, m.unclear = arrived, status.SnapshotIndex, 0
	return nil
}

// sample stores the node's status, and adds it to the history at most once per sampleInterval.
func (m *nodeMonitor) sample(ctx context.Context, s wire.Status) {
	now := m.log.Now()
	m.last, m.at = s, now
	if now-m.sampled < sampleInterval {
		return
	}
	m.sampled = now
	if f, err := m.cluster.API.Faults(ctx, m.node.Address); err == nil {
		m.held = f.HeldBack
	}
	hash, err := strconv.ParseUint(s.StateHash, 16, 64)
	if err != nil {
		return
	}
	_, _, installed := m.cluster.outputs[m.node].snapshots(s.SnapshotIndex)
	m.log.Add(history.Sample{
		At: now, Node: s.ID, Term: s.Term, Role: s.Role, Applied: s.AppliedIndex, Snapshot: s.SnapshotIndex,
		Marks: []history.Mark{{Index: s.AppliedIndex, Hash: history.Hash(hash)}}, Installed: installed, Dropped: m.held,
	})
}

// finish takes a last sample of each node and reads the rest of its log.
func (m *monitor) finish(ctx context.Context) error {
	var failed []error
	for _, one := range m.all {
		one.sampled = 0
		failed = append(failed, one.poll(ctx))
	}
	return errors.Join(failed...)
}
