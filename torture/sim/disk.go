package sim

import (
	"github.com/hashicorp/raft"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/torture/internal/oracle"
)

// crashableDisk passes the disk writes of a node through its process, which may crash at any of
// them.
type crashableDisk struct {
	*clustertest.Disk
	process *process
	oracle  *oracle.Process // sees the writes that reach the disk
}

func (d *crashableDisk) Open() (*cluster.Stores, error) {
	if err := d.OpensAsFolder(); err != nil {
		return nil, err
	}
	inner, err := d.Disk.Open()
	if err == nil {
		inner, err = d.oracle.Watch(inner)
	}
	if err != nil {
		return nil, err
	}
	wrapped := *inner
	wrapped.Log = &crashableLog{inner.Log, d.process, d.Disk}
	wrapped.Stable = &crashableStable{inner.Stable, d.process, make(chan struct{}, 1)}
	wrapped.Snapshots = &crashableSnapshots{inner.Snapshots, d.process}
	wrapped.Save = func(id cluster.Identity) error {
		return d.process.do(writeIdentity, func() error { return inner.Save(id) }, nil)
	}
	return &wrapped, nil
}

type crashableLog struct {
	raft.LogStore
	process *process
	disk    *clustertest.Disk
}

func (l *crashableLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

func (l *crashableLog) StoreLogs(entries []*raft.Log) error {
	write := func() error { return l.LogStore.StoreLogs(entries) }
	return l.process.do(writeKind(clustertest.WriteLog), write, l.disk.CutOff(write))
}

// DeleteRange and GetLog together force a race between compaction and replication. A read of the
// last entry in the range blocks until the deletion has finished, and then finds the entry missing.
func (l *crashableLog) DeleteRange(first, last uint64) error {
	l.process.setDeleting(last)
	defer l.process.setDeleting(0)
	w := writeTruncate
	start, _ := l.FirstIndex() // cannot fail on a simulated disk
	if end, _ := l.LastIndex(); first <= start && last >= end {
		w = writeReplace
	}
	return l.process.flush(w, func() error { return l.LogStore.DeleteRange(first, last) })
}

func (l *crashableLog) GetLog(i uint64, e *raft.Log) error {
	l.process.awaitDeletion(i)
	return l.LogStore.GetLog(i, e)
}

// setDeleting records the last index of the deletion in progress, or 0 when the deletion has ended.
func (p *process) setDeleting(last uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.deleting = last
	p.changed.Broadcast()
}

// awaitDeletion blocks while i is the last index of a deletion in progress.
func (p *process) awaitDeletion(i uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.deleting == i && i > 0 {
		p.changed.Wait()
	}
}

type crashableStable struct {
	raft.StableStore
	process *process
	turn    chan struct{} // has capacity 1; serializes the writes, as a real file does
}

func (s *crashableStable) Set(key, value []byte) error {
	return s.write(clustertest.WriteVote, func() error { return s.StableStore.Set(key, value) })
}

func (s *crashableStable) SetUint64(key []byte, n uint64) error {
	w := clustertest.WriteVote
	if string(key) == oracle.TermKey {
		w = clustertest.WriteTerm
		s.process.newTerm(s.process)
	}
	err := s.write(w, func() error { return s.StableStore.SetUint64(key, n) })
	if string(key) == "LastVoteTerm" && s.process.diesAfterVote.Load() {
		s.process.die()
		return errDead
	}
	return err
}

func (s *crashableStable) write(w clustertest.Write, set func() error) error {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	return s.process.flush(writeKind(w), set)
}

type crashableSnapshots struct {
	raft.SnapshotStore
	process *process
}

func (s *crashableSnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, configIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(v, index, term, c, configIndex, trans)
	if err != nil {
		return nil, err
	}
	return &crashableSink{sink, s.process}, nil
}

type crashableSink struct {
	raft.SnapshotSink
	process *process
}

// Close completes the snapshot. A crash before that leaves a partial snapshot, which the next
// process discards.
func (s *crashableSink) Close() error {
	return s.process.flush(writeSnapshot, s.SnapshotSink.Close)
}
