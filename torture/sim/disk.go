package sim

import (
	"github.com/hashicorp/raft"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/torture/internal/oracle"
)

// crashableDisk is the disk of a node as one process has it.
type crashableDisk struct {
	*clustertest.Disk
	process *process
	oracle  *oracle.Process // sees the writes that reach the disk
}

func (d *crashableDisk) Open() (*cluster.Stores, error) {
	if err := d.OpensAsFolder(); err != nil {
		return nil, err
	}
	below, err := d.Disk.Open()
	if err == nil {
		below, err = d.oracle.Watch(below)
	}
	if err != nil {
		return nil, err
	}
	with := *below
	with.Log = &crashableLog{below.Log, d.process, d.Disk}
	with.Stable = &crashableStable{below.Stable, d.process, make(chan struct{}, 1)}
	with.Snapshots = &crashableSnapshots{below.Snapshots, d.process}
	with.Save = func(id cluster.Identity) error {
		return d.process.do(writeIdentity, func() error { return below.Save(id) }, nil)
	}
	return &with, nil
}

type crashableLog struct {
	raft.LogStore
	process *process
	disk    *clustertest.Disk
}

func (l *crashableLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

func (l *crashableLog) StoreLogs(all []*raft.Log) error {
	write := func() error { return l.LogStore.StoreLogs(all) }
	return l.process.do(writeKind(clustertest.WriteLog), write, l.disk.CutOff(write))
}

// DeleteRange and GetLog have the one order of events that matters when entries are
// thrown away while others are reading them: who wants the last of them begins to read
// before they are gone, and reads when they are.
func (l *crashableLog) DeleteRange(first, last uint64) error {
	l.process.truncates(last)
	defer l.process.truncates(0)
	w := writeTruncate
	start, _ := l.FirstIndex() // in memory it never fails
	if end, _ := l.LastIndex(); first <= start && last >= end {
		w = writeReplace
	}
	return l.process.flush(w, func() error { return l.LogStore.DeleteRange(first, last) })
}

func (l *crashableLog) GetLog(i uint64, e *raft.Log) error {
	l.process.reads(i)
	return l.LogStore.GetLog(i, e)
}

// truncates notes up to which entry the log is being cut off, 0 when that is done.
func (p *process) truncates(last uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cutting = last
	p.changed.Broadcast()
}

// reads waits while the entry is the last of those that are being thrown away.
func (p *process) reads(i uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.cutting == i && i > 0 {
		p.changed.Wait()
	}
}

type crashableStable struct {
	raft.StableStore
	process *process
	turn    chan struct{} // of capacity 1: as in a file, one write follows the other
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

func (s *crashableStable) write(w clustertest.Write, all func() error) error {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	return s.process.flush(writeKind(w), all)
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

// Close makes a snapshot of what was written. A process that dies before leaves what the
// next one throws away.
func (s *crashableSink) Close() error {
	return s.process.flush(writeSnapshot, s.SnapshotSink.Close)
}
