package segments

import (
	"errors"
	"path/filepath"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"leasehold/internal/oserr"
)

// Log is a raft.LogStore that keeps its entries in segment files.
type Log struct {
	raft.LogStore // the log of raft-wal

	list   *list
	close  func() error
	failed atomic.Bool // true once a write has failed
}

// StoreLogs implements raft.LogStore. The entries are durable when it returns nil, because raft-wal
// writes them to the tail, and then calls the Sync method of that file, which comes from Config.Files.
//
// If the log has no tail because a rotation failed, StoreLogs returns the cause of that failure.
// raft-wal rotates in the background after the write that fills the tail, and only logs a failure.
func (l *Log) StoreLogs(entries []*raft.Log) error {
	return l.write(func() error {
		err := l.LogStore.StoreLogs(entries)
		if failure := l.list.failure(); errors.Is(err, wal.ErrSealed) && failure != nil {
			return failure
		}
		return err
	})
}

func (l *Log) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// DeleteRange implements raft.LogStore.
func (l *Log) DeleteRange(first, last uint64) error {
	return l.write(func() error { return l.LogStore.DeleteRange(first, last) })
}

// write runs a write, unless an earlier write has failed. Raft continues for a short time after a
// failure. Its next write would overwrite only a part of what the failed write has left, and the
// next start would report the rest as damage.
func (l *Log) write(write func() error) error {
	if l.failed.Load() {
		return errFailed
	}
	err := write()
	if err != nil {
		l.failed.Store(true)
	}
	return err
}

var errFailed = errors.New("write refused because an earlier write failed")

// Config describes where and how a log is stored.
type Config struct {
	Dir    string // directory of the segment files; must exist
	Files  types.VFS
	Stable raft.StableStore // stores the list of segments
	// Size is the size of a segment in bytes. A segment file is created at its full size, so that a
	// full disk is detected when a segment is created rather than in the middle of the segment.
	Size int
	// Discarded is called with the file and offset at which [Open] has discarded an interrupted
	// write. It may be nil.
	Discarded func(file string, offset int)
}

var codec = new(wal.BinaryCodec).ID()

// Open opens a log for writing, and creates the log if it does not exist. It first recovers from
// any interrupted write or rotation. Every entry of the returned log is durable.
func Open(c Config) (*Log, error) {
	l := &list{Config: c}
	s, err := l.loadCurrent()
	if err != nil {
		return nil, err
	}
	if len(s.Segments) == 0 {
		err = l.initialize()
	} else {
		err = l.repair(s)
	}
	if err != nil {
		return nil, err
	}
	if err := l.saveEnd(0); err != nil { // the saved last index is valid only while the log is closed
		return nil, err
	}
	log, err := l.open(writableFiles{&limitedFiles{VFS: c.Files}})
	if err != nil {
		return nil, err
	}
	closeFiles := log.close
	log.close = func() error {
		last, err := log.LastIndex()
		return errors.Join(err, l.saveEnd(last), closeFiles())
	}
	return log, nil
}

// Read opens a log read-only. It changes nothing.
func Read(c Config) (*Log, error) {
	l := &list{Config: c}
	s, err := l.loadCurrent()
	if err != nil {
		return nil, err
	}
	if len(s.Segments) == 0 {
		return &Log{LogStore: raft.NewInmemStore(), list: l, close: func() error { return nil }}, nil
	}
	if _, _, err := l.check(s); err != nil {
		return nil, err
	}
	log, err := l.open(readOnlyFiles{&limitedFiles{VFS: c.Files}})
	if err != nil {
		return nil, oserr.Unusable(filepath.Base(c.Dir)+"/ or "+listName, err)
	}
	return log, nil
}

// repair checks all segments, discards an interrupted write, and completes an interrupted rotation.
func (l *list) repair(s types.PersistentState) error {
	tail, interrupted, err := l.check(s)
	if err != nil {
		return err
	}
	if err := l.flushTail(s.Segments[len(s.Segments)-1], tail, interrupted); err != nil {
		return err
	}
	if interrupted && l.Discarded != nil {
		l.Discarded(l.tailFile(), tail.end)
	}
	if tail.index > 0 {
		return l.completeRotation(s, tail)
	}
	return nil
}

func (l *list) open(files types.VFS) (*Log, error) {
	filer := &singleWriterFiler{SegmentFiler: segment.NewFiler(l.Dir, files)}
	w, err := wal.Open(l.Dir, wal.WithMetaStore(l), wal.WithSegmentFiler(filer),
		wal.WithSegmentSize(l.Size), wal.WithLogger(hclog.NewNullLogger()))
	if err != nil {
		return nil, err
	}
	return &Log{LogStore: w, list: l, close: w.Close}, nil
}

// Close closes the files.
func (l *Log) Close() error { return l.close() }

// Tail returns the name of the file to which entries are being appended.
func (l *Log) Tail() string { return l.list.tailFile() }

// GetLog implements raft.LogStore. It reports a deleted entry as not found, although raft-wal would
// still return the entry if it is in the tail.
func (l *Log) GetLog(index uint64, entry *raft.Log) error {
	first, err := l.FirstIndex()
	if err != nil {
		return err
	}
	if index < first {
		return raft.ErrLogNotFound
	}
	return l.LogStore.GetLog(index, entry)
}
