package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"leasehold/cluster/disk"
	"leasehold/fsm"
	"leasehold/lease"
)

// A backup is a snapshot of the state machine. It is taken of a running node (Backup) or from
// the folder of a stopped one (BackupOf), and Restore makes a cluster of it.

// Backup returns the state of the cluster, for a backup.
func (n *Node) Backup(ctx context.Context, c Consistency) (*lease.Snapshot, error) {
	if _, err := n.read(ctx, c, func(*lease.Table, *leadership) {}); err != nil {
		return nil, err
	}
	return n.machine.State(), nil
}

// BackupOf returns the state that a stopped node would start with, and changes nothing in
// its folder.
func BackupOf(path string) (*lease.Snapshot, error) {
	var failure error
	machine := fsm.New(fsm.Config{Fail: func(err error) { failure = err }})
	folder := &disk.Folder{Path: path, Logger: hclog.NewNullLogger()}
	err := folder.Replay(
		func(state io.Reader) error { return machine.Restore(io.NopCloser(state)) },
		func(l *raft.Log) error {
			if l.Type == raft.LogCommand {
				machine.Apply(l)
			}
			return failure
		})
	return machine.State(), err
}

// ReadBackup reads a backup and checks that it is complete.
func ReadBackup(in io.Reader) (*lease.Table, error) {
	state, err := fsm.ReadSnapshot(in)
	if err == nil && state.ClusterID() == "" {
		err = errors.New("it has nothing in it: its node had not taken part in a cluster yet")
	}
	return state, err
}

// SaveBackup writes a backup to a file by write, reads it back and returns its state. The file
// gets its name only if it is a valid backup. One that is there is replaced where a link leads to
// it, and by one that the same users may read.
func SaveBackup(path string, write func(io.Writer) error) (*lease.Table, error) {
	old, err := os.Stat(path)
	exists := err == nil
	if exists && !old.Mode().IsRegular() {
		return nil, fmt.Errorf("%s exists, and is not a file", path)
	}
	if to, err := filepath.EvalSymlinks(path); err == nil {
		path = to
	}
	var state *lease.Table
	err = disk.ReplaceFile(path, func(file *os.File) error {
		if err := write(file); err != nil {
			return err
		}
		if exists {
			if err := keepAccess(file, old); err != nil {
				return err
			}
		}
		if _, err := file.Seek(0, io.SeekStart); err != nil {
			return err
		}
		var err error
		state, err = ReadBackup(file)
		return err
	})
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		err = fmt.Errorf("it cannot be written: %w", path.Err)
	}
	return state, err
}
