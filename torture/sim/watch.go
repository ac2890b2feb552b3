package sim

import (
	"context"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/torture/history"
	"leasehold/torture/internal/oracle"
	"leasehold/torture/work"
)

// sampleInterval is the time between two samples of a node's status.
const sampleInterval = 250 * time.Millisecond

// watcher records what clients cannot observe: the state of the nodes, their logs, and the messages
// between them.
//
//	node ──▶ disk ── is about to delete entries ──▶ the collector reads them first
//	  │       └───── receives a snapshot from a leader ──▶ count an installation
//	  ├────▶ network ── sends AppendEntries ──▶ record the node as the leader of that term
//	  └────▶ periodic status ──▶ samples with state hashes
type watcher struct {
	cluster *clustertest.Cluster
	log     *work.Log

	collectors map[string]*collector

	mu             sync.Mutex        // guards the fields below; never held while waiting
	installed      map[string]uint64 // number of snapshots installed since each node's start
	installedIndex map[string]uint64 // index of each node's latest installed snapshot
	snapshots      uint64            // number of snapshots that the nodes took themselves
	marked         map[string]uint64 // index of each node's latest recorded hash
	led            map[history.Leadership]bool
}

func newWatcher(log *work.Log, nodes []string) *watcher {
	w := &watcher{
		log: log, collectors: make(map[string]*collector), installed: make(map[string]uint64),
		installedIndex: make(map[string]uint64), marked: make(map[string]uint64), led: make(map[history.Leadership]bool),
	}
	for _, id := range nodes {
		w.collectors[id] = &collector{history.Collector{Node: id, To: log.Recorder, Fetch: w.fetch(id)}, make(chan struct{}, 1)}
	}
	return w
}

// configure puts the watcher between a node and its disk and network.
func (w *watcher) configure(c *cluster.Config, o *oracle.Process) {
	c.Disk = &watchedDisk{c.Disk, c.ID, w}
	c.Network = &watchedNetwork{c.Network, c.ID, o, w}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.installed[c.ID], w.marked[c.ID] = 0, 0
}

// fetch returns a function that reads the log of a node. It ignores the entries that an installed
// snapshot covers, because the log may still hold entries there that were never committed.
func (w *watcher) fetch(id string) history.Fetch {
	return func(_ context.Context, from uint64, limit int) (history.Page, error) {
		n := w.cluster.Node(id)
		if n == nil {
			return history.Page{}, nil
		}
		page := history.Page{Applied: n.Applied().Index}
		log, err := n.Log(from, limit)
		w.mu.Lock()
		page.First = max(log.First, w.installedIndex[id]+1)
		w.mu.Unlock()
		for _, e := range log.Entries {
			if e.Index < page.First {
				continue
			}
			page.Entries = append(page.Entries, entryOn(id, e))
		}
		return page, err
	}
}

// collector serializes the reads of a node's log. It uses a channel, because a read may wait for
// the disk, and virtual time does not advance while a goroutine waits for a mutex.
type collector struct {
	history.Collector
	turn chan struct{} // has capacity 1
}

// collect records the new entries in the log of a node.
func (w *watcher) collect(id string) error {
	c := w.collectors[id]
	c.turn <- struct{}{}
	defer func() { <-c.turn }()
	return c.Collect(context.Background())
}

// readOldLog records the entries that a newly started node has at or below its snapshot index. If
// the node becomes the leader, it may send them to followers, which treat them as committed. The
// next snapshot may delete these entries, so they must be read immediately.
func (w *watcher) readOldLog(n *cluster.Node) {
	snapshot := n.Status().SnapshotIndex
	log, err := n.Log(1, int(snapshot))
	if err != nil {
		return // the disk has failed, so the node is stopping
	}
	for _, e := range log.Entries {
		if e.Index <= snapshot {
			w.log.Add(entryOn(n.ID(), e))
		}
	}
}

func entryOn(node string, e cluster.LogEntry) history.Entry {
	return history.Entry{Node: node, Index: e.Index, Term: e.Term, At: e.At, Kind: e.Kind, Command: e.Command}
}

// watch samples all nodes until ctx ends.
func (w *watcher) watch(ctx context.Context, nodes []string) {
	for ctx.Err() == nil {
		for _, id := range nodes {
			w.sample(id)
		}
		work.Sleep(ctx, sampleInterval)
	}
}

// sample records the status of a node, with the state hash after each entry that the node has
// applied since the previous sample.
func (w *watcher) sample(id string) {
	n := w.cluster.Node(id)
	if n == nil {
		return
	}
	s := n.Status()
	w.mu.Lock()
	defer w.mu.Unlock()
	sample := history.Sample{
		At: w.log.Now(), Node: id, Term: s.Term, Role: string(s.Role), Applied: s.AppliedIndex,
		Snapshot: s.SnapshotIndex, Installed: w.installed[id], Dropped: w.cluster.Lab(id).HeldBack(),
	}
	for i := w.marked[id] + 1; i <= s.AppliedIndex; i++ {
		if hash, ok := n.Machine().HashAt(i); ok {
			sample.Marks = append(sample.Marks, history.Mark{Index: i, Hash: history.Hash(hash)})
		}
	}
	w.marked[id] = max(w.marked[id], s.AppliedIndex)
	w.log.Add(sample)
}

// leads records that a node has sent AppendEntries.
func (w *watcher) leads(id string, term uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	l := history.Leadership{Node: id, Term: term}
	if !w.led[l] {
		w.led[l] = true
		l.At = w.log.Now()
		w.log.Add(l)
	}
}

// snapshotBegins counts a new snapshot as the node's own, until snapshotArrives corrects that.
func (w *watcher) snapshotBegins() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.snapshots++
}

// snapshotArrives records that a new snapshot comes from a leader. It first collects the applied
// entries, because fetch ignores the log up to index from now on.
func (w *watcher) snapshotArrives(id string, index uint64) error {
	err := w.collect(id)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.installedIndex[id] = index
	w.installed[id]++
	w.snapshots-- // the snapshot is not one that the node took itself
	return err
}

// watchedDisk notifies the watcher before entries are deleted and when snapshots are created.
type watchedDisk struct {
	cluster.Disk
	id string
	to *watcher
}

func (d *watchedDisk) Open() (*cluster.Stores, error) {
	inner, err := d.Disk.Open()
	if err != nil {
		return nil, err
	}
	wrapped := *inner
	wrapped.Log = &watchedLog{inner.Log, d}
	wrapped.Snapshots = &watchedSnapshots{inner.Snapshots, d}
	return &wrapped, nil
}

type watchedLog struct {
	raft.LogStore
	disk *watchedDisk
}

// DeleteRange collects the log before it deletes entries. The collector records only applied
// entries, so uncommitted entries that a leader overwrites never enter the history.
func (l *watchedLog) DeleteRange(first, last uint64) error {
	if err := l.disk.to.collect(l.disk.id); err != nil {
		return err
	}
	return l.LogStore.DeleteRange(first, last)
}

type watchedSnapshots struct {
	raft.SnapshotStore
	disk *watchedDisk
}

func (s *watchedSnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, configIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(v, index, term, c, configIndex, trans)
	if err != nil {
		return nil, err
	}
	s.disk.to.snapshotBegins()
	return &watchedSink{sink, s.disk, index}, nil
}

type watchedSink struct {
	raft.SnapshotSink
	disk  *watchedDisk
	index uint64
}

// ReadFrom is called only for a snapshot from a leader, which Raft copies with [io.Copy].
func (s *watchedSink) ReadFrom(in io.Reader) (int64, error) {
	if err := s.disk.to.snapshotArrives(s.disk.id, s.index); err != nil {
		return 0, err
	}
	return io.Copy(struct{ io.Writer }{s.SnapshotSink}, in)
}

// sameIndex reports whether all nodes are running and have the same applied index.
func (w *watcher) sameIndex(nodes []string) bool {
	var applied []uint64
	for _, id := range nodes {
		n := w.cluster.Node(id)
		if n == nil {
			return false
		}
		applied = append(applied, n.Applied().Index)
	}
	return slices.Min(applied) == slices.Max(applied)
}
