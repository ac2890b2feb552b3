package clustertest

import (
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/raft-wal/types"
)

// Files is an in-memory directory. It tracks which writes have been fsynced, so it can simulate a
// power failure.
type Files struct {
	mu        sync.Mutex // guards the fields below, and every file
	all       map[string]*file
	space     int  // free space in bytes; negative means unlimited
	syncFails bool // true if every fsync fails
}

var _ types.VFS = (*Files)(nil)

// NewFiles returns an empty directory with unlimited space.
func NewFiles() *Files { return &Files{all: make(map[string]*file), space: -1} }

// SetSpace sets the number of bytes that are available for new files. A negative value means
// unlimited space.
func (f *Files) SetSpace(space int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.space = space
}

// String returns the names and contents of all files.
func (f *Files) String() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(f.all)) {
		fmt.Fprintf(&b, "%s\n%x\n", name, f.all[name].data)
	}
	return b.String()
}

// file is a file in memory. Its data is durable, except for the sectors that were written since the
// last fsync.
type file struct {
	in      *Files
	data    []byte
	written map[int][]byte // previous content of each such sector, by sector number
}

const sector = 512

// StopFlushing makes every fsync fail from now on, so that later writes may or may not survive a
// power failure.
func (f *Files) StopFlushing() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.syncFails = true
}

// FlushAgain undoes [Files.StopFlushing].
func (f *Files) FlushAgain() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.syncFails = false
}

// AfterPowerCut returns the files as the next process finds them after a power failure. Each sector
// that was written but not fsynced randomly has its old or its new content.
func (f *Files) AfterPowerCut(r *rand.Rand) *Files {
	f.mu.Lock()
	defer f.mu.Unlock()
	left := NewFiles()
	left.space = f.space
	for name, old := range f.all {
		data := slices.Clone(old.data)
		for _, i := range slices.Sorted(maps.Keys(old.written)) {
			if r.IntN(2) == 0 {
				copy(data[i*sector:min((i+1)*sector, len(data))], old.written[i])
			}
		}
		left.all[name] = &file{in: left, data: data}
	}
	return left
}

// Change replaces the content of a file with the result of calling change on it.
func (f *Files) Change(name string, change func([]byte) []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.all[name].data = change(f.all[name].data)
}

func (f *Files) ListDir(string) ([]string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Sorted(maps.Keys(f.all)), nil
}

func (f *Files) Create(_, name string, size uint64) (types.WritableFile, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.all[name] != nil {
		return nil, fmt.Errorf("%s: %w", name, fs.ErrExist)
	}
	if f.space >= 0 {
		if f.space < int(size) {
			return nil, fmt.Errorf("%s: no space left on device", name)
		}
		f.space -= int(size)
	}
	f.all[name] = &file{in: f, data: make([]byte, size)}
	return f.all[name], nil
}

func (f *Files) Delete(_, name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.all[name] == nil {
		return fmt.Errorf("%s: %w", name, fs.ErrNotExist)
	}
	if f.space >= 0 {
		f.space += len(f.all[name].data)
	}
	delete(f.all, name)
	return nil
}

func (f *Files) OpenReader(_, name string) (types.ReadableFile, error) { return f.OpenWriter("", name) }

func (f *Files) OpenWriter(_, name string) (types.WritableFile, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.all[name] == nil {
		return nil, fmt.Errorf("%s: %w", name, fs.ErrNotExist)
	}
	return f.all[name], nil
}

func (f *file) ReadAt(p []byte, at int64) (int, error) {
	f.in.mu.Lock()
	defer f.in.mu.Unlock()
	if at >= int64(len(f.data)) {
		return 0, io.EOF
	}
	n := copy(p, f.data[at:])
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (f *file) WriteAt(p []byte, at int64) (int, error) {
	f.in.mu.Lock()
	defer f.in.mu.Unlock()
	end := int(at) + len(p)
	if end > len(f.data) {
		f.data = append(f.data, make([]byte, end-len(f.data))...)
	}
	for i := int(at) / sector; i*sector < end; i++ {
		if _, ok := f.written[i]; !ok {
			if f.written == nil {
				f.written = make(map[int][]byte)
			}
			f.written[i] = slices.Clone(f.data[i*sector : min((i+1)*sector, len(f.data))])
		}
	}
	return copy(f.data[at:], p), nil
}

func (f *file) Sync() error {
	f.in.mu.Lock()
	defer f.in.mu.Unlock()
	if f.in.syncFails {
		return fmt.Errorf("input/output error")
	}
	f.written = nil
	return nil
}

func (f *file) Close() error { return nil }
