package segments_test

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/types"

	"leasehold/cluster/disk/segments"
)

// limitedFiles fails to open more than a fixed number of files, as a process does, and its files
// cannot be read after Close.
type limitedFiles struct {
	types.VFS
	open atomic.Int64
}

// fileLimit allows for eight sealed segments, the tail and the next tail.
const fileLimit = 10

func (f *limitedFiles) Create(dir, name string, size uint64) (types.WritableFile, error) {
	return f.count(f.VFS.Create(dir, name, size))
}

func (f *limitedFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	return f.count(f.VFS.OpenWriter(dir, name))
}

func (f *limitedFiles) OpenReader(dir, name string) (types.ReadableFile, error) {
	return f.OpenWriter(dir, name)
}

func (f *limitedFiles) count(file types.WritableFile, err error) (types.WritableFile, error) {
	if err != nil {
		return nil, err
	}
	if f.open.Add(1) > fileLimit {
		f.open.Add(-1)
		return nil, errors.New("too many open files")
	}
	return &countedFile{WritableFile: file, files: f}, nil
}

type countedFile struct {
	types.WritableFile
	files  *limitedFiles
	closed atomic.Bool
}

func (f *countedFile) ReadAt(p []byte, at int64) (int, error) {
	n, err := f.WritableFile.ReadAt(p, at)
	if f.closed.Load() {
		return 0, fs.ErrClosed
	}
	return n, err
}

func (f *countedFile) Close() error {
	if f.closed.Swap(true) {
		return fs.ErrClosed
	}
	f.files.open.Add(-1)
	return nil
}

func TestLog_ManySegments_NeedFewDescriptors(t *testing.T) {
	const last = 400 // about fifty segments
	config := newDisk().config()
	files := &limitedFiles{VFS: config.Files}
	config.Files = files
	model := raft.NewInmemStore()
	verifyAndClose := func(log *segments.Log) {
		t.Helper()
		want, err := read(model)
		must(t, err)
		if got, err := read(log); err != nil || got != want {
			t.Fatalf("read the log: %v\ngot  %s\nwant %s", err, got, want)
		}
		must(t, log.Close())
		if n := files.open.Load(); n != 0 {
			t.Fatalf("%d files are open after Close", n)
		}
	}

	log, err := segments.Open(config)
	must(t, err)
	for _, entry := range entries(1, last, 1000) {
		must(t, errors.Join(log.StoreLog(entry), model.StoreLog(entry)))
	}
	if names, _ := files.ListDir(""); len(names) < 4*fileLimit {
		t.Fatalf("the log has only %d segments", len(names))
	}
	verifyAndClose(log)

	log, err = segments.Read(config)
	must(t, err)
	verifyAndClose(log)

	log, err = segments.Open(config)
	must(t, err)
	for _, store := range []raft.LogStore{log, model} {
		must(t, store.DeleteRange(1, 50))
		must(t, store.DeleteRange(last-50, last))
		must(t, store.StoreLogs(entries(last-50, last, 900)))
	}
	verifyAndClose(log)
}

func TestLog_ReadsDuringRotation_Succeed(t *testing.T) {
	config := newDisk().config()
	config.Files = &limitedFiles{VFS: config.Files}
	log, err := segments.Open(config)
	must(t, err)
	defer log.Close()

	// Each reader reads the newest entry and a random one while the next entry is appended.
	stored := make(chan uint64)
	var readers sync.WaitGroup
	defer readers.Wait()
	defer close(stored)
	for range 4 {
		readers.Go(func() {
			for last := range stored {
				for _, index := range []uint64{last, 1 + rand.Uint64N(last), last} {
					var entry raft.Log
					if err := log.GetLog(index, &entry); err != nil || entry.Data[0] != byte(index) {
						t.Errorf("entry %d of %d is wrong or unreadable: %v", index, last, err)
					}
				}
			}
		})
	}
	for _, entry := range entries(1, 300, 2000) {
		must(t, log.StoreLog(entry))
		for range 4 {
			stored <- entry.Index
		}
	}
}
