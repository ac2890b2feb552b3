package segments

import (
	"io/fs"
	"sync"

	"github.com/hashicorp/raft-wal/types"
)

// singleWriterFiler limits the memory that a log uses. raft-wal reads a sealed segment through the
// writer that filled it, and that writer keeps 128 KiB of offsets and a buffer for its largest
// batch. With large entries, the log since the latest snapshot would occupy about as much memory as
// disk space.
//
// So singleWriterFiler drops the writer of a sealed segment when the next segment is created:
//
//	writing ──(sealed, and the next is created)──▶ retired ──▶ closed
//	   └──────────────────────────────────────────────────────────┘
//
// raft-wal serializes writes and the creation of segments. Reads and Close run concurrently with
// both, and the lock of each segment keeps its writer from being dropped during a read.
type singleWriterFiler struct {
	types.SegmentFiler
	tail *writtenSegment
}

func (f *singleWriterFiler) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	dropped := f.tail.retire()
	w, err := f.SegmentFiler.Create(info)
	if err != nil && dropped != nil {
		_ = dropped.Close() // after a successful Create, limitedFiles has closed the descriptor
	}
	return f.setTail(info, w, err)
}

func (f *singleWriterFiler) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	w, err := f.SegmentFiler.RecoverTail(info)
	return f.setTail(info, w, err)
}

func (f *singleWriterFiler) setTail(info types.SegmentInfo, w types.SegmentWriter, err error) (types.SegmentWriter, error) {
	if err != nil {
		return nil, err
	}
	f.tail = &writtenSegment{filer: f.SegmentFiler, info: info, writer: w}
	return f.tail, nil
}

// writtenSegment is a segment that was opened for writing.
type writtenSegment struct {
	filer types.SegmentFiler

	mu     sync.RWMutex        // guards info and writer; held during calls of writer
	info   types.SegmentInfo   // has IndexStart and MaxIndex once the segment is retired
	writer types.SegmentWriter // nil once the segment is retired

	readerMu sync.Mutex          // guards the fields below
	reader   types.SegmentReader // opened by the first read of the retired segment
	closed   bool
}

// retire drops the writer and returns it, if s is a sealed segment. Otherwise it returns nil.
func (s *writtenSegment) retire() types.SegmentWriter {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.writer
	if w == nil {
		return nil
	}
	sealed, indexStart, err := w.Sealed()
	if err != nil || !sealed {
		return nil // raft-wal is about to delete the segment
	}
	s.info.IndexStart, s.info.MaxIndex, s.writer = indexStart, w.LastIndex(), nil
	return w
}

func (s *writtenSegment) Append(entries []types.LogEntry) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.writer == nil {
		return types.ErrSealed
	}
	return s.writer.Append(entries)
}

func (s *writtenSegment) Sealed() (bool, uint64, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.writer == nil {
		return true, s.info.IndexStart, nil
	}
	return s.writer.Sealed()
}

func (s *writtenSegment) ForceSeal() (uint64, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.writer == nil {
		return s.info.IndexStart, nil
	}
	return s.writer.ForceSeal()
}

func (s *writtenSegment) LastIndex() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.writer == nil {
		return s.info.MaxIndex
	}
	return s.writer.LastIndex()
}

func (s *writtenSegment) GetLog(index uint64) (*types.PooledBuffer, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.writer != nil {
		return s.writer.GetLog(index)
	}
	reader, err := s.openReader()
	if err != nil {
		return nil, err
	}
	return reader.GetLog(index)
}

func (s *writtenSegment) openReader() (reader types.SegmentReader, err error) {
	s.readerMu.Lock()
	defer s.readerMu.Unlock()
	if s.closed {
		return nil, fs.ErrClosed
	}
	if s.reader == nil {
		if reader, err = s.filer.Open(s.info); err != nil {
			return nil, err
		}
		s.reader = reader
	}
	return s.reader, nil
}

func (s *writtenSegment) Close() error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	s.readerMu.Lock()
	defer s.readerMu.Unlock()
	s.closed = true
	switch {
	case s.writer != nil:
		return s.writer.Close()
	case s.reader != nil:
		return s.reader.Close()
	}
	return nil
}
