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

// sampleEvery is how often nodes are asked what they say of themselves.
const sampleEvery = 250 * time.Millisecond

// watcher records what is known beside the answers to clients: from the nodes, their logs,
// and the connections between them.
//
//	node ──▶ disk ── about to cut off its log ──▶ collector: reads it before
//	  │       └───── stores a snapshot that is ahead of it ──▶ it was installed
//	  ├────▶ network ── AppendEntries ──▶ leads in that term
//	  └────▶ asked now and then ──▶ samples, with hashes
type watcher struct {
	cluster *clustertest.Cluster
	log     *work.Log

	collectors map[string]*collector

	mu             sync.Mutex        // guards what follows, and is never held while waiting
	installed      map[string]uint64 // snapshots since its start, by node
	installedIndex map[string]uint64 // the index of the latest of them
	snapshots      uint64            // that nodes took of themselves
	marked         map[string]uint64 // up to which index there are hashes, by node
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

// fetch reads the log of a node. Where the state came with a snapshot the log does
// not count: it may hold entries that were never committed, and were passed over.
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

// collector reads the log of a node, one call at a time. It may have to wait for the disk,
// and in a bubble time does not go on while somebody waits for a mutex.
type collector struct {
	history.Collector
	turn chan struct{} // of capacity 1
}

// collect reads what is new in the log of a node.
func (w *watcher) collect(id string) error {
	c := w.collectors[id]
	c.turn <- struct{}{}
	defer func() { <-c.turn }()
	return c.Collect(context.Background())
}

// readOldLog reads what a node that has just started has in its log from before its
// snapshot. As the leader it may send that to others, who take it for committed. The next
// snapshot that it takes or is sent may put an end to it, so it has to be read at once.
func (w *watcher) readOldLog(n *cluster.Node) {
	snapshot := n.Status().SnapshotIndex
	log, err := n.Log(1, int(snapshot))
	if err != nil {
		return // the disk has failed, and the node with it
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
		work.Sleep(ctx, sampleEvery)
	}
}

// sample asks a node what it says of itself, with a hash for each entry that it has
// applied since it was asked last.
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

// snapshotBegins counts a snapshot that a node begins.
func (w *watcher) snapshotBegins() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.snapshots++
}

// snapshotArrives records that a snapshot which a node begins comes from a leader. What its log has
// of those entries, and it has not applied, need not be the same.
func (w *watcher) snapshotArrives(id string, index uint64) error {
	err := w.collect(id)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.installedIndex[id] = index
	w.installed[id]++
	w.snapshots-- // of its own
	return err
}

// watchedDisk tells the watcher of what is about to happen to it.
type watchedDisk struct {
	cluster.Disk
	id string
	to *watcher
}

func (d *watchedDisk) Open() (*cluster.Stores, error) {
	below, err := d.Disk.Open()
	if err != nil {
		return nil, err
	}
	with := *below
	with.Log = &watchedLog{below.Log, d}
	with.Snapshots = &watchedSnapshots{below.Snapshots, d}
	return &with, nil
}

type watchedLog struct {
	raft.LogStore
	disk *watchedDisk
}

// DeleteRange lets the log be read before a part of it goes. That the node knows of
// it no better than its log is seen to by the collector.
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

// ReadFrom is how a snapshot from a leader comes.
func (s *watchedSink) ReadFrom(in io.Reader) (int64, error) {
	if err := s.disk.to.snapshotArrives(s.disk.id, s.index); err != nil {
		return 0, err
	}
	return io.Copy(struct{ io.Writer }{s.SnapshotSink}, in)
}

// sameIndex reports whether all nodes run and have applied the same entries.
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
