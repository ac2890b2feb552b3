package cluster

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"leasehold/cluster/disk"
	"leasehold/fsm"
	"leasehold/lease"
)

// LogEntry is one entry of this node's Raft log, decoded.
type LogEntry struct {
	Index, Term uint64
	At          int64  // Unix time in milliseconds; 0 if the entry has no time
	Kind        string // a command, such as "acquire", or one of Raft's kinds: "noop", "configuration"
	Command     lease.Command
	Members     []Member // set in a configuration entry
}

// LogPage is a range of log entries. First and Last are the first and last index of the node's
// whole log. Both are 0 if the log is empty.
type LogPage struct {
	First, Last uint64
	Entries     []LogEntry
}

// Log decodes up to limit entries of this node's Raft log, starting at the index from. The last
// entries may not be committed yet.
func (n *Node) Log(from uint64, limit int) (LogPage, error) {
	return readLog(n.replica.Stores.Log, from, limit)
}

func readLog(log raft.LogStore, from uint64, limit int) (LogPage, error) {
	var page LogPage
	var err error
	if page.First, err = log.FirstIndex(); err != nil {
		return page, fmt.Errorf("read the log: %w", err)
	}
	if page.Last, err = log.LastIndex(); err != nil {
		return page, fmt.Errorf("read the log: %w", err)
	}
	for i := max(from, page.First); i <= page.Last && len(page.Entries) < limit && page.First > 0; i++ {
		var l raft.Log
		if err := log.GetLog(i, &l); err != nil {
			if errors.Is(err, raft.ErrLogNotFound) {
				continue // The entry has just been compacted.
			}
			return page, fmt.Errorf("read log entry %d: %w", i, err)
		}
		page.Entries = append(page.Entries, decodeEntry(&l))
	}
	return page, nil
}

func decodeEntry(l *raft.Log) LogEntry {
	e := LogEntry{Index: l.Index, Term: l.Term, Kind: entryKind(l)}
	if !l.AppendedAt.IsZero() { // The first configuration entry has no time.
		e.At = l.AppendedAt.UnixMilli()
	}
	switch l.Type {
	case raft.LogCommand:
		if c, err := fsm.DecodeCommand(l.Data); err == nil {
			e.Command = c
		}
	case raft.LogConfiguration:
		e.Members = membersOf(raft.DecodeConfiguration(l.Data).Servers)
	}
	return e
}

func entryKind(l *raft.Log) string {
	switch l.Type {
	case raft.LogCommand:
		return fsm.KindName(l.Data)
	case raft.LogConfiguration:
		return "configuration"
	case raft.LogNoop:
		return "noop"
	case raft.LogBarrier:
		return "barrier"
	}
	return fmt.Sprintf("raft type %d", l.Type)
}

// Inspection describes the contents of a data directory.
type Inspection struct {
	disk.Contents
	Log       LogPage
	Snapshots []SnapshotInfo // newest first
}

// SnapshotInfo is one snapshot, decoded.
type SnapshotInfo struct {
	disk.SnapshotFile
	State *lease.Table // nil if it cannot be decoded
}

// Inspect reads a data directory without changing it. It decodes the snapshots, and up to limit log
// entries starting at the index from.
func Inspect(path string, from uint64, limit int) (in Inspection, err error) {
	dir := &disk.Folder{Path: path, Logger: hclog.NewNullLogger()}
	in.Contents, err = dir.Read(func(log raft.LogStore) (err error) {
		in.Log, err = readLog(log, from, limit)
		return err
	})
	if err != nil {
		return in, err
	}
	states := make(map[string]*lease.Table)
	files, err := dir.ReadSnapshots(func(file disk.SnapshotFile, state io.Reader) (err error) {
		states[file.Path], err = fsm.ReadSnapshot(state)
		return err
	})
	for _, file := range files {
		in.Snapshots = append(in.Snapshots, SnapshotInfo{file, states[file.Path]})
	}
	return in, err
}
