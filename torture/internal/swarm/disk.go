package swarm

import (
	"errors"
	"io"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/torture/internal/oracle"
)

var errKilled = errors.New("this process was killed")

// directory is a data directory in memory. Its writes are atomic; torture/sim covers torn writes.
type directory struct {
	*clustertest.Disk
	// stable repeats the latest write of each key, since a stable store cannot list its keys.
	stable map[string]func(raft.StableStore) error
}

func newDirectory() *directory {
	return &directory{clustertest.NewDisk(), map[string]func(raft.StableStore) error{}}
}

// copyOf returns a copy of a directory to which no process writes any more.
func (w *world) copyOf(d *directory) *directory {
	c := newDirectory()
	if err := d.copyTo(c); err != nil {
		w.checker.Report(Crash, "copy a data directory: %v", err)
	}
	return c
}

func (d *directory) copyTo(c *directory) error {
	d.Release()
	from, err := d.Open()
	to, toErr := c.Open()
	if err := errors.Join(err, toErr); err != nil {
		return err
	}
	defer d.Release()
	defer c.Release()
	entries, err := oracle.ReadLog(from.Log)
	errs := []error{err, to.Log.StoreLogs(entries), to.Save(from.Identity), copySnapshot(from.Snapshots, to.Snapshots)}
	for key, write := range d.stable {
		c.stable[key] = write
		errs = append(errs, write(to.Stable))
	}
	return errors.Join(errs...)
}

func copySnapshot(from, to raft.SnapshotStore) error {
	all, err := from.List()
	if err != nil || len(all) == 0 {
		return err
	}
	meta, data, err := from.Open(all[0].ID)
	if err != nil {
		return err
	}
	defer data.Close()
	sink, err := to.Create(meta.Version, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, nil)
	if err != nil {
		return err
	}
	_, err = io.Copy(sink, data)
	return errors.Join(err, sink.Close())
}

// disk is a directory as one process has it. Every write is an event, and takes time.
type disk struct {
	p         *process
	directory *directory
}

func (d disk) Open() (*cluster.Stores, error) {
	var below *cluster.Stores
	err := d.p.ifAlive(func() (err error) {
		if below, err = d.directory.Open(); err == nil {
			below, err = d.p.oracle.Watch(below)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	s := *below
	s.Log, s.Stable, s.Snapshots = logStore{below.Log, d.p}, stableStore{below.Stable, d}, snapshotStore{below.Snapshots, d.p}
	s.Save = func(id cluster.Identity) error {
		return d.p.flush(SavesIdentity, func() error {
			defer d.p.world.checkFormation(d.p, d.p.oracle.State().Cluster)
			return below.Save(id)
		})
	}
	s.Close = func() error { return nil } // world.kill releases the directory
	return &s, nil
}

// ifAlive runs f with world.mu held, so that the process cannot be killed halfway through it.
func (p *process) ifAlive(f func() error) error {
	p.world.mu.Lock()
	defer p.world.mu.Unlock()
	if p.dead {
		return errKilled
	}
	return f()
}

// flush raises an event, unless that is empty, waits as long as the disk takes, and then writes.
func (p *process) flush(e Event, write func() error) error {
	if err := p.ifAlive(func() error { return nil }); err != nil {
		return err
	}
	if e != "" {
		p.world.event(e, cause{actor: p.machine})
	}
	takes := p.world.plan.Flush
	p.world.locked(func() { takes += min(p.machine.diskDelay, slowestFlush) })
	time.Sleep(takes)
	return p.ifAlive(write)
}

type logStore struct {
	raft.LogStore
	p *process
}

func (l logStore) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

func (l logStore) StoreLogs(entries []*raft.Log) error {
	var event Event
	if i := slices.IndexFunc(entries, isConfiguration); i >= 0 {
		event = SavesMembers
		if next, ok := l.p.oracle.Proposes(entries[i]); ok {
			l.p.world.locked(func() { l.p.world.checkChange(l.p, next) })
		}
	}
	l.p.world.locked(func() { l.p.isAppending = true })
	defer l.p.world.locked(func() { l.p.isAppending = false })
	return l.p.flush(event, func() error { return l.LogStore.StoreLogs(entries) })
}

func isConfiguration(e *raft.Log) bool { return e.Type == raft.LogConfiguration }

func (l logStore) DeleteRange(first, last uint64) error {
	return l.p.flush(Truncates, func() error { return l.LogStore.DeleteRange(first, last) })
}

type stableStore struct {
	raft.StableStore
	disk disk
}

func (s stableStore) Set(key, value []byte) error {
	value = slices.Clone(value)
	return s.write(key, func(to raft.StableStore) error { return to.Set(key, value) })
}

func (s stableStore) SetUint64(key []byte, value uint64) error {
	if p := s.disk.p; string(key) == oracle.TermKey {
		p.world.locked(func() {
			p.world.checkDisruption(p, value)
			if p.isAppending && !p.dead {
				p.world.checker.Report(TermDuringAppend, "%s saves term %d while it is flushing entries", p.machine.id, value)
			}
		})
	}
	return s.write(key, func(to raft.StableStore) error { return to.SetUint64(key, value) })
}

func (s stableStore) write(key []byte, write func(raft.StableStore) error) error {
	event := SavesVote
	if string(key) == oracle.TermKey {
		event = SavesTerm
	}
	return s.disk.p.flush(event, func() error {
		s.disk.directory.stable[string(key)] = write
		return write(s.StableStore)
	})
}

type snapshotStore struct {
	raft.SnapshotStore
	p *process
}

func (s snapshotStore) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, configIndex uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(v, index, term, c, configIndex, t)
	if err != nil {
		return nil, err
	}
	return snapshotSink{sink, s.p}, nil
}

// List returns configurations that the caller may change, as a real directory does.
func (s snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	all, err := s.SnapshotStore.List()
	for _, meta := range all {
		meta.Configuration = meta.Configuration.Clone()
	}
	return all, err
}

type snapshotSink struct {
	raft.SnapshotSink
	p *process
}

func (s snapshotSink) Close() error { return s.p.flush(SavesSnapshot, s.SnapshotSink.Close) }
