package cluster

import (
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster/expiry"
	"leasehold/faults"
	"leasehold/faults/lab"
	"leasehold/lease"
)

// This file injects disk and clock faults in lab mode. Each function wraps one part of the node at
// startup, so the rest of the package does not deal with faults. Package transport injects the
// network faults.

// labDisk wraps a disk so that it suffers the injector's faults. The faults occur below all error
// handling, so the node reacts as it would to a real disk that is slow or full.
func labDisk(s *Stores, injector *lab.Injector) *Stores {
	with := *s
	with.Log = &labLog{s.Log, injector}
	with.Stable = &labStable{s.Stable, injector}
	with.Snapshots = &labSnapshots{s.Snapshots, injector}
	with.Save = func(id Identity) error {
		if err := beforeWrite(injector); err != nil {
			return err
		}
		return s.Save(id)
	}
	return &with
}

// beforeWrite delays a write to a slow disk, and fails if the disk is full.
func beforeWrite(injector *lab.Injector) error {
	for a := range injector.On(faults.SlowFsync) {
		delay(a, a.Fault.Delay())
	}
	for range injector.On(faults.DiskFull) {
		return &diskFullError{}
	}
	return nil
}

// delay sleeps for d, or until the fault ends.
func delay(a *lab.Active, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-a.Over():
	}
}

// diskFullError is syscall.ENOSPC with a message that marks the error as injected.
type diskFullError struct{}

func (*diskFullError) Error() string { return syscall.ENOSPC.Error() + " (injected fault)" }
func (*diskFullError) Unwrap() error { return syscall.ENOSPC }

// labLog is a log whose writes may be slow or fail.
type labLog struct {
	raft.LogStore
	injector *lab.Injector
}

func (s *labLog) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

func (s *labLog) StoreLogs(logs []*raft.Log) error {
	if err := beforeWrite(s.injector); err != nil {
		return err
	}
	return s.LogStore.StoreLogs(logs)
}

func (s *labLog) DeleteRange(first, last uint64) error {
	if err := beforeWrite(s.injector); err != nil {
		return err
	}
	return s.LogStore.DeleteRange(first, last)
}

// labStable is a stable store whose writes may be slow or fail.
type labStable struct {
	raft.StableStore
	injector *lab.Injector
}

func (s *labStable) Set(key, value []byte) error {
	if err := beforeWrite(s.injector); err != nil {
		return err
	}
	return s.StableStore.Set(key, value)
}

func (s *labStable) SetUint64(key []byte, value uint64) error {
	if err := beforeWrite(s.injector); err != nil {
		return err
	}
	return s.StableStore.SetUint64(key, value)
}

// labSnapshots is a snapshot store whose disk may be slow or full.
type labSnapshots struct {
	raft.SnapshotStore
	injector *lab.Injector
}

func (s *labSnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, configIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	if err := beforeWrite(s.injector); err != nil {
		return nil, err
	}
	return s.SnapshotStore.Create(v, index, term, c, configIndex, trans)
}

// labWallClock wraps a log in lab mode, and returns it unchanged otherwise. The wrapper shifts the
// wall-clock time of the entries that this node appends as the leader. The shifted entries then go
// to the followers and to the state machine, so all nodes see the same time for an entry.
func labWallClock(n *Node, log raft.LogStore) raft.LogStore {
	if n.cfg.Lab == nil {
		return log
	}
	return wallShiftLog{log, n}
}

type wallShiftLog struct {
	raft.LogStore
	node *Node
}

func (l wallShiftLog) StoreLogs(entries []*raft.Log) error {
	if n := l.node; n.replica.Started() && n.raft.State() == raft.Leader {
		shift := n.cfg.Lab.WallShift()
		for _, entry := range entries {
			entry.AppendedAt = entry.AppendedAt.Add(shift)
		}
	}
	return l.LogStore.StoreLogs(entries)
}

// labKeepers returns the replacement for newKeeper in lab mode. Its keepers have a faulty clock, and
// may propose late.
func labKeepers(injector *lab.Injector) func(*leadership) *expiry.Keeper {
	// leftover passes the planned expiries from each leadership of this node to the next one.
	leftover := make(chan []lease.Command, 1)
	leftover <- nil
	return func(l *leadership) *expiry.Keeper {
		keeper := expiry.New(injector, func(c lease.Command, done func(applied bool)) {
			delayProposal(injector)
			l.proposeForKeeper(c, done)
		}, l.node.cfg.Meter.Stalled)
		l.node.tasks.Go(func() {
			proposeLateExpiries(injector, l, <-leftover)
			<-l.ended
			var planned []lease.Command
			if isOn(injector, faults.LateExpiry) {
				planned = keeper.PlannedExpiries()
			}
			leftover <- planned
		})
		return keeper
	}
}

// proposeLateExpiries waits until the leadership l serves, and then proposes the expiries of this
// node's previous leadership, as if the old timers had survived the leader change. Only the checks
// in the state machine then protect the leases.
func proposeLateExpiries(injector *lab.Injector, l *leadership, expiries []lease.Command) {
	select {
	case <-l.serving:
	case <-l.ended:
		return
	}
	if isOn(injector, faults.LateExpiry) {
		for _, c := range expiries {
			l.proposeForKeeper(c, nil)
		}
	}
}

// delayProposal delays the keeper's proposals. It alternates between blocking them for the fault's
// delay and letting them pass for the same time.
func delayProposal(injector *lab.Injector) {
	for a := range injector.On(faults.LateProposal) {
		turn := a.Fault.Delay()
		if into := time.Since(a.Begun) % (2 * turn); into < turn {
			delay(a, turn-into)
		}
	}
}

func isOn(injector *lab.Injector, kind faults.Kind) bool {
	for range injector.On(kind) {
		return true
	}
	return false
}
