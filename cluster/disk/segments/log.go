package segments

import (
	"errors"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// Config says where a log is.
type Config struct {
	Dir    string // must exist
	Files  types.VFS
	Stable raft.StableStore // for the list of segments
	// Size of a segment in bytes. Its file has it from the start, so that a full disk is noticed
	// when a segment is begun and not within it.
	Size int
	// Discarded, unless nil, is told where in which file [Open] has removed an interrupted write.
	Discarded func(file string, offset int)
}

var codec = new(wal.BinaryCodec).ID()

// Log is a raft.LogStore in segment files.
type Log struct {
	raft.LogStore
	list   *list
	close  func() error
	failed atomic.Bool // a write has
}

// Open opens a log, or begins it. It first finishes what a crash has interrupted. Every entry of
// the returned log is durable.
func Open(c Config) (*Log, error) {
	l := &list{Config: c}
	s, err := l.Load(c.Dir)
	if err != nil {
		return nil, err
	}
	if len(s.Segments) == 0 {
		err = l.begin()
	} else {
		err = l.repair(s)
	}
	if err != nil {
		return nil, err
	}
	if err := l.endsAt(0); err != nil { // from now on only the segments know
		return nil, err
	}
	log, err := l.open(created{&fewOpen{VFS: c.Files}})
	if err != nil {
		return nil, err
	}
	closeFiles := log.close
	log.close = func() error {
		last, err := log.LastIndex()
		return errors.Join(err, l.endsAt(last), closeFiles())
	}
	return log, nil
}

// Read opens a log without changing anything.
func Read(c Config) (*Log, error) {
	l := &list{Config: c}
	s, err := l.Load(c.Dir)
	if err != nil {
		return nil, err
	}
	if len(s.Segments) == 0 {
		return &Log{LogStore: raft.NewInmemStore(), list: l, close: func() error { return nil }}, nil
	}
	if _, _, err := l.check(s); err != nil {
		return nil, err
	}
	return l.open(unchanged{&fewOpen{VFS: c.Files}})
}

// repair checks all segments, and finishes what a crash has interrupted.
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
		return l.next(s, tail)
	}
	return nil
}

func (l *list) open(files types.VFS) (*Log, error) {
	filer := &oneWriter{SegmentFiler: segment.NewFiler(l.Dir, files)}
	w, err := wal.Open(l.Dir, wal.WithMetaStore(l), wal.WithSegmentFiler(filer),
		wal.WithSegmentSize(l.Size), wal.WithLogger(hclog.NewNullLogger()))
	if err != nil {
		return nil, err
	}
	return &Log{LogStore: w, list: l, close: w.Close}, nil
}

// Close closes the files.
func (l *Log) Close() error { return l.close() }

// Tail is the file to which the log is being written.
func (l *Log) Tail() string { return l.list.tailFile() }

// GetLog hides what has been deleted: raft-wal would still return it from the tail.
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

// StoreLogs says why there is no next segment. Raft-wal begins one behind the back of the write
// that has filled the last, and only logs an error.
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

// write writes, unless a write has failed before: Raft goes on for a while. The next write would
// cover a part of what that one has left, and the next start would take the rest for damage.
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

var errFailed = errors.New("an earlier write has failed")
