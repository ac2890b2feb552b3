package clustertest

import (
	"errors"
	"fmt"
	"os"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"leasehold/cluster"
)

// OpensAsFolder copies the disk into a temporary data directory, opens that directory as a server
// would, and returns any error. This applies the checks for real files to the state that a
// simulated crash has left in memory.
func (d *Disk) OpensAsFolder() error {
	if d.Identity().ID == "" {
		return nil // a fresh disk
	}
	path, err := os.MkdirTemp(memoryDir(), "leasehold-disk-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(path)
	folder := &cluster.Folder{Path: path, Logger: hclog.NewNullLogger(), Database: true} // only raft.db can store a log with a gap
	for _, use := range []func(*cluster.Stores) error{d.writeTo, func(*cluster.Stores) error { return nil }} {
		s, err := folder.Open()
		if err != nil {
			return err
		}
		if err := errors.Join(use(s), s.Close()); err != nil {
			return err
		}
	}
	return nil
}

// memoryDir returns a directory that is kept in memory, or "" if the system has none.
func memoryDir() string {
	const memory = "/dev/shm"
	if info, err := os.Stat(memory); err == nil && info.IsDir() {
		return memory
	}
	return ""
}

// writeTo copies all data of the disk to the given stores.
func (d *Disk) writeTo(to *cluster.Stores) error {
	log := raft.LogStore(d.store)
	if d.segments != nil {
		closed, err := d.segments.read(d.store)
		if err != nil {
			return err
		}
		defer closed.Close()
		log = closed
	}
	var all []*raft.Log
	first, _ := log.FirstIndex() // never fails
	last, _ := log.LastIndex()
	for i := first; i <= last && i > 0; i++ {
		l := new(raft.Log)
		if err := log.GetLog(i, l); err == nil { // there may be a gap
			all = append(all, l)
		}
	}
	if err := errors.Join(to.Log.StoreLogs(all), d.writeStable(to.Stable), d.snapshots.writeTo(to.Snapshots)); err != nil {
		return fmt.Errorf("copy the disk: %w", err)
	}
	return to.Save(d.Identity())
}

// writeStable copies Raft's term and vote.
func (d *Disk) writeStable(to raft.StableStore) error {
	for _, key := range []string{"CurrentTerm", "LastVoteTerm"} {
		if n, err := d.store.GetUint64([]byte(key)); err == nil {
			if err := to.SetUint64([]byte(key), n); err != nil {
				return err
			}
		}
	}
	const candidate = "LastVoteCand"
	value, err := d.store.Get([]byte(candidate))
	if err != nil || len(value) == 0 {
		return nil // the node has never voted
	}
	return to.Set([]byte(candidate), value)
}

func (s *snapshots) writeTo(to raft.SnapshotStore) error {
	s.mu.Lock()
	latest := s.latest
	s.mu.Unlock()
	if latest == nil {
		return nil
	}
	m := latest.meta
	_, addresses := raft.NewInmemTransport("") // used only to encode addresses
	sink, err := to.Create(m.Version, m.Index, m.Term, m.Configuration, m.ConfigurationIndex, addresses)
	if err != nil {
		return err
	}
	if _, err := sink.Write(latest.data); err != nil {
		return err
	}
	return sink.Close()
}
