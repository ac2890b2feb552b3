package clustertest

import (
	"errors"
	"sync"

	"github.com/hashicorp/raft"

	"leasehold/cluster"
)

// Disk is a cluster.Disk in memory. It outlives the node that has it open.
type Disk struct {
	// Before, if set, is called before each write. It may sleep to simulate a slow disk, or return
	// an error to make the write fail. While a node has the disk open, use SetBefore to change it.
	Before func(Write) error

	store     *raft.InmemStore // term and vote; also the log, unless segments is set
	snapshots *snapshots
	segments  *segmentFiles // nil if the log is in store

	mu       sync.Mutex // guards the fields below
	identity cluster.Identity
	open     bool
}

var _ cluster.Disk = (*Disk)(nil)

// Write identifies the kind of a write to the disk.
type Write string

// The kinds of writes. The first start of a node performs the first six in this order.
const (
	WriteIncarnation Write = "incarnation" // an empty disk gets its identity
	WriteFounders    Write = "founders"
	WriteTerm        Write = "term" // Raft's current term; the term of a vote is a WriteVote
	WriteLog         Write = "log"
	WriteFormed      Write = "formed"
	WriteClusterID   Write = "cluster id"
	WriteVote        Write = "vote"
	WriteJoined      Write = "joined" // replaces WriteFounders if the node joins an existing cluster
)

// NewDisk returns an empty disk.
func NewDisk() *Disk {
	return &Disk{store: raft.NewInmemStore(), snapshots: new(snapshots)}
}

// Open implements cluster.Disk.
func (d *Disk) Open() (*cluster.Stores, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.open {
		return nil, errors.New("the disk is in use")
	}
	log := raft.LogStore(d.store)
	if d.segments != nil {
		var err error
		if log, err = d.segments.open(d.store); err != nil {
			return nil, err
		}
	}
	d.open = true
	return &cluster.Stores{
		Log: watchedLog{log, d}, Stable: watchedStore{d.store, d}, Snapshots: d.snapshots,
		Identity: d.identity, Save: d.save, Close: d.close,
	}, nil
}

func (d *Disk) save(id cluster.Identity) error {
	if err := d.before(stepOf(d.Identity(), id)); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.identity = id
	return nil
}

// stepOf classifies the write of an identity by the field that has changed.
func stepOf(old, id cluster.Identity) Write {
	switch {
	case id.JoinedAt != old.JoinedAt:
		return WriteJoined
	case id.ClusterID != old.ClusterID:
		return WriteClusterID
	case id.Formed && !old.Formed:
		return WriteFormed
	case id.Founders != nil && old.Founders == nil:
		return WriteFounders
	default:
		return WriteIncarnation
	}
}

// Identity returns the identity that is stored on the disk.
func (d *Disk) Identity() cluster.Identity {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.identity
}

func (d *Disk) before(w Write) error {
	d.mu.Lock()
	before := d.Before
	d.mu.Unlock()
	if before == nil {
		return nil
	}
	return before(w)
}

// SetBefore replaces Before. It is safe to call while a node has the disk open.
func (d *Disk) SetBefore(before func(Write) error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.Before = before
}

// log returns the log of a disk that a node has open.
func (d *Disk) log() raft.LogStore {
	if d.segments != nil {
		return d.segments.log
	}
	return d.store
}

func (d *Disk) close() error {
	d.Release()
	return nil
}

// Release unlocks the disk after the node that had it open has exited without closing it.
func (d *Disk) Release() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.open = false
	if d.segments != nil {
		d.segments.close()
	}
}

// watchedLog and watchedStore call Disk.Before before they store data.
type watchedLog struct {
	raft.LogStore
	disk *Disk
}

type watchedStore struct {
	*raft.InmemStore
	disk *Disk
}

func (s watchedLog) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

func (s watchedLog) StoreLogs(logs []*raft.Log) error {
	if err := s.disk.before(WriteLog); err != nil {
		return err
	}
	return s.LogStore.StoreLogs(logs)
}

// DeleteRange deletes only the part of the range that exists. raft.InmemStore gets a wrong first
// and last index when it is asked to delete entries that it does not have, which Raft does after a
// snapshot from the leader has replaced the log.
func (s watchedLog) DeleteRange(first, last uint64) error {
	low, _ := s.FirstIndex() // never fails
	high, _ := s.LastIndex()
	first, last = max(first, low), min(last, high)
	if low == 0 || first > last {
		return nil
	}
	return s.LogStore.DeleteRange(first, last)
}

func (s watchedStore) Set(key, value []byte) error {
	if err := s.disk.before(WriteVote); err != nil {
		return err
	}
	return s.InmemStore.Set(key, value)
}

func (s watchedStore) SetUint64(key []byte, value uint64) error {
	step := WriteVote
	if string(key) == "CurrentTerm" {
		step = WriteTerm
	}
	if err := s.disk.before(step); err != nil {
		return err
	}
	return s.InmemStore.SetUint64(key, value)
}

// LoseLog empties the log and Raft's term and vote, and keeps the identity.
func (d *Disk) LoseLog() { d.store = raft.NewInmemStore() }
