package segments_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hashicorp/raft-wal/types"

	"leasehold/cluster/clustertest"
	"leasehold/cluster/disk/segments"
)

// unflushedWrites are the two kinds of last write: Open continues in the same segment after the
// first, and starts the next segment after the second.
var unflushedWrites = map[string]int{"within the tail": 2000, "that seals the tail": small}

// A process that is killed between a write and its flush leaves the entry in the page cache. Raft
// acknowledges an entry that it finds in the log without writing it again.
func TestOpen_UnflushedEntry_SurvivesAPowerCut(t *testing.T) {
	for name, size := range unflushedWrites {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(8) {
				d := newDisk()
				storeUnflushed(t, d.config(), d.files, size)
				must(t, d.open())
				wantLastIndex(t, d.log, 2)
				must(t, d.log.Close())
				d.files = d.files.AfterPowerCut(rand.New(rand.NewPCG(seed, 0)))
				must(t, d.open())
				wantLastIndex(t, d.log, 2)
				must(t, d.log.Close())
			}
		})
	}
}

// After a failed flush, Linux keeps the data in the page cache but never writes it to the disk.
func TestOpen_EntryOfAFailedFlush_SurvivesAPowerCut(t *testing.T) {
	for name, size := range unflushedWrites {
		t.Run(name, func(t *testing.T) {
			d, cache := newDisk(), clustertest.NewFiles()
			config := d.config()
			config.Files = pageCache{cache, d.files}
			storeUnflushed(t, config, cache, size)
			log, err := segments.Open(config)
			must(t, err)
			wantLastIndex(t, log, 2)
			must(t, log.Close())
			must(t, d.open()) // without the cache
			wantLastIndex(t, d.log, 2)
			must(t, d.log.Close())
		})
	}
}

// storeUnflushed stores entry 1, and writes entry 2 without flushing it.
func storeUnflushed(t *testing.T, config segments.Config, files *clustertest.Files, size int) {
	t.Helper()
	log, err := segments.Open(config)
	must(t, err)
	must(t, log.StoreLogs(entries(1, 1, 100)))
	files.StopFlushing()
	if log.StoreLogs(entries(2, 2, size)) == nil {
		t.Fatal("a write succeeded without a flush")
	}
	files.FlushAgain()
	must(t, log.Close())
}

func wantLastIndex(t *testing.T, log *segments.Log, want uint64) {
	t.Helper()
	if last, err := log.LastIndex(); err != nil || last != want {
		t.Fatalf("LastIndex = %d, %v, want %d", last, err, want)
	}
}

// pageCache serves reads from its VFS. A write reaches disk only if the next flush succeeds.
type pageCache struct {
	types.VFS
	disk types.VFS
}

func (c pageCache) Create(dir, name string, size uint64) (types.WritableFile, error) {
	for _, files := range []types.VFS{c.VFS, c.disk} {
		if _, err := files.Create(dir, name, size); err != nil {
			return nil, err
		}
	}
	return c.OpenWriter(dir, name)
}

func (c pageCache) OpenWriter(dir, name string) (types.WritableFile, error) {
	cached, err := c.VFS.OpenWriter(dir, name)
	if err != nil {
		return nil, err
	}
	stored, err := c.disk.OpenWriter(dir, name)
	return &cachedFile{WritableFile: cached, stored: stored}, err
}

type cachedFile struct {
	types.WritableFile
	stored types.WritableFile
	dirty  []dirtyRange
}

type dirtyRange struct {
	at   int64
	data []byte
}

func (f *cachedFile) WriteAt(p []byte, at int64) (int, error) {
	f.dirty = append(f.dirty, dirtyRange{at, slices.Clone(p)})
	return f.WritableFile.WriteAt(p, at)
}

func (f *cachedFile) Sync() error {
	dirty := f.dirty
	f.dirty = nil
	if err := f.WritableFile.Sync(); err != nil {
		return err
	}
	for _, r := range dirty {
		if _, err := f.stored.WriteAt(r.data, r.at); err != nil {
			return err
		}
	}
	return f.stored.Sync()
}
