package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"syscall/js"

	"github.com/hashicorp/raft"

	"leasehold/cluster"
)

const cachedEntries = 256

// disk is a cluster.Disk in a JavaScript Map, which outlives the node. The machine crashes a node only
// while all its goroutines are blocked, and no method blocks, so every method is atomic.
type disk struct{ values js.Value }

func (d disk) Open() (*cluster.Stores, error) {
	log, err := raft.NewLogCache(cachedEntries, d)
	if err != nil {
		return nil, err
	}
	s := &cluster.Stores{
		Log: log, Stable: d, Snapshots: snapshots{d},
		Save:  func(id cluster.Identity) error { return d.put("identity", id) },
		Close: func() error { return nil },
	}
	return s, d.get("identity", &s.Identity)
}

// put stores a value under a key, which is a string or the index of a log entry.
func (d disk) put(key, value any) error {
	text, err := json.Marshal(value)
	if err == nil {
		d.values.Call("set", key, string(text))
	}
	return err
}

// get leaves the value unchanged if the key does not exist.
func (d disk) get(key, value any) error {
	text := d.values.Call("get", key)
	if text.IsUndefined() {
		return nil
	}
	return json.Unmarshal([]byte(text.String()), value)
}

// The methods of raft.StableStore.

func (d disk) Set(key, value []byte) error          { return d.put(string(key), value) }
func (d disk) SetUint64(key []byte, n uint64) error { return d.put(string(key), n) }

func (d disk) Get(key []byte) (value []byte, err error) {
	err = d.get(string(key), &value)
	return value, err
}

func (d disk) GetUint64(key []byte) (n uint64, err error) {
	err = d.get(string(key), &n)
	return n, err
}

// The methods of raft.LogStore. Like the log of a real node, this log has no holes.

func (d disk) FirstIndex() (uint64, error) { return d.GetUint64([]byte("first")) }
func (d disk) LastIndex() (uint64, error)  { return d.GetUint64([]byte("last")) }
func (d disk) StoreLog(l *raft.Log) error  { return d.StoreLogs([]*raft.Log{l}) }

// bounds returns the first and the last index, or two zeros if the log is empty.
func (d disk) bounds() (first, last uint64, err error) {
	err = errors.Join(d.get("first", &first), d.get("last", &last))
	return first, last, err
}

func (d disk) setBounds(first, last uint64) error {
	return errors.Join(d.put("first", first), d.put("last", last))
}

func (d disk) GetLog(index uint64, l *raft.Log) error {
	if !d.values.Call("has", index).Bool() {
		return raft.ErrLogNotFound
	}
	*l = raft.Log{}
	return d.get(index, l)
}

func (d disk) StoreLogs(logs []*raft.Log) error {
	first, last, err := d.bounds()
	if err != nil {
		return err
	}
	for _, l := range logs {
		if first == 0 {
			first = l.Index
		} else if l.Index != last+1 {
			return fmt.Errorf("append entry %d: the log ends at index %d", l.Index, last)
		}
		last = l.Index
		if err := errors.Join(d.put(last, l), d.setBounds(first, last)); err != nil {
			return err
		}
	}
	return nil
}

func (d disk) DeleteRange(from, to uint64) error {
	first, last, err := d.bounds()
	from, to = max(from, first), min(to, last)
	switch {
	case err != nil || from > to:
		return err
	case from == first && to == last:
		first, last = 0, 0
	case from == first:
		first = to + 1
	case to == last:
		last = from - 1
	default:
		return fmt.Errorf("delete the entries %d to %d: that would leave a hole in the log", from, to)
	}
	for index := from; index <= to; index++ {
		d.values.Call("delete", index)
	}
	return d.setBounds(first, last)
}

// snapshots is a raft.SnapshotStore that keeps only the latest snapshot.
type snapshots struct{ disk disk }

func (s snapshots) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	meta := raft.SnapshotMeta{
		Version: version, ID: fmt.Sprint(term, "-", index), Index: index, Term: term,
		Configuration: members, ConfigurationIndex: membersIndex,
	}
	return &sink{store: s, meta: meta}, nil
}

func (s snapshots) List() ([]*raft.SnapshotMeta, error) {
	var latest *raft.SnapshotMeta
	if err := s.disk.get("snapshot", &latest); latest == nil {
		return nil, err
	}
	return []*raft.SnapshotMeta{latest}, nil
}

func (s snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	var latest raft.SnapshotMeta
	var data []byte
	if err := errors.Join(s.disk.get("snapshot", &latest), s.disk.get("snapshot data", &data)); err != nil {
		return nil, nil, err
	}
	if latest.ID != id {
		return nil, nil, fmt.Errorf("snapshot %s does not exist", id)
	}
	return &latest, io.NopCloser(bytes.NewReader(data)), nil
}

// sink is a snapshot that is being written.
type sink struct {
	bytes.Buffer
	store snapshots
	meta  raft.SnapshotMeta
	ended bool
}

func (s *sink) ID() string { return s.meta.ID }

func (s *sink) Cancel() error {
	s.ended = true
	return nil
}

// Close stores the snapshot, unless a later one has been stored in the meantime.
func (s *sink) Close() error {
	if s.ended {
		return nil
	}
	s.ended = true
	d := s.store.disk
	var latest raft.SnapshotMeta
	if err := d.get("snapshot", &latest); err != nil || latest.Index > s.meta.Index {
		return err
	}
	s.meta.Size = int64(s.Len())
	return errors.Join(d.put("snapshot data", s.Bytes()), d.put("snapshot", s.meta))
}
