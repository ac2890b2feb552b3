package segments

import (
	"io/fs"
	"slices"
	"sync"

	"github.com/hashicorp/raft-wal/types"
)

// maxOpenSealed is the maximum number of sealed segments that a log keeps open. Readers go through
// the log in order, so one segment for each follower and one for the state machine are enough.
const maxOpenSealed = 8

// limitedFiles limits the number of file descriptors that a log uses. raft-wal keeps every segment
// open until it deletes the segment, and the log grows without a limit between two snapshots. A
// file that limitedFiles returns holds a descriptor only in the states "tail" and "cached":
//
//	tail ──(next tail is opened)──▶ idle ◀──(read; evicted)──▶ cached
//	  └───────────────▶ closed ◀─────┴───────────────────────────┘
//
// raft-wal opens only the tail for writing, and it fsyncs a tail before it opens the next tail. So
// a write and its fsync always use the same descriptor.
//
// Reads run concurrently with each other, with writes and with every transition. A descriptor is
// closed only under the lock that its readers hold. The tail has a lock of its own, so a slow read
// of a sealed segment does not delay an append. No goroutine holds both locks.
type limitedFiles struct {
	types.VFS
	tail *tailFile // raft-wal opens one tail at a time, so this needs no lock

	mu     sync.Mutex    // guards cached and the state of every sealedFile; held during their reads
	cached []*sealedFile // least recently read first
}

// OpenReader returns an idle file. If the file is missing, its first read fails.
func (f *limitedFiles) OpenReader(dir, name string) (types.ReadableFile, error) {
	return &sealedFile{files: f, dir: dir, name: name}, nil
}

// OpenWriter opens the next tail and releases the descriptor of the previous tail.
func (f *limitedFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	file, err := f.VFS.OpenWriter(dir, name)
	if err != nil {
		return nil, err
	}
	if f.tail != nil {
		_ = f.tail.retire() // the file was fsynced, so a failed close loses nothing
	}
	f.tail = &tailFile{WritableFile: file, sealed: &sealedFile{files: f, dir: dir, name: name}}
	return f.tail, nil
}

// sealedFile is a segment that is opened when it is read.
type sealedFile struct {
	files     *limitedFiles
	dir, name string
	file      types.ReadableFile // nil unless the segment is cached
	closed    bool
}

func (s *sealedFile) ReadAt(p []byte, at int64) (int, error) {
	f := s.files
	f.mu.Lock()
	defer f.mu.Unlock()
	if s.closed {
		return 0, fs.ErrClosed
	}
	if s.file == nil {
		if len(f.cached) == maxOpenSealed {
			_ = f.cached[0].evictLocked() // the file was read-only, so a failed close loses nothing
		}
		file, err := f.VFS.OpenReader(s.dir, s.name)
		if err != nil {
			return 0, err
		}
		s.file = file
	}
	s.unlistLocked()
	f.cached = append(f.cached, s)
	return s.file.ReadAt(p, at)
}

func (s *sealedFile) Close() error {
	s.files.mu.Lock()
	defer s.files.mu.Unlock()
	s.closed = true
	return s.evictLocked()
}

func (s *sealedFile) evictLocked() error {
	if s.file == nil {
		return nil
	}
	file := s.file
	s.file = nil
	s.unlistLocked()
	return file.Close()
}

func (s *sealedFile) unlistLocked() {
	s.files.cached = slices.DeleteFunc(s.files.cached, func(other *sealedFile) bool { return other == s })
}

// tailFile is a segment that was opened for writing. raft-wal continues to read from the segment
// after sealing it, and those reads go to the field sealed.
type tailFile struct {
	types.WritableFile
	sealed *sealedFile

	mu      sync.RWMutex // guards retired; held during reads of WritableFile
	retired bool         // WritableFile is closed
}

func (t *tailFile) ReadAt(p []byte, at int64) (int, error) {
	t.mu.RLock()
	if t.retired {
		t.mu.RUnlock()
		return t.sealed.ReadAt(p, at)
	}
	defer t.mu.RUnlock()
	return t.WritableFile.ReadAt(p, at)
}

func (t *tailFile) Close() error {
	_ = t.sealed.Close() // the file was read-only, so a failed close loses nothing
	return t.retire()
}

func (t *tailFile) retire() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.retired {
		return nil
	}
	t.retired = true
	return t.WritableFile.Close()
}
