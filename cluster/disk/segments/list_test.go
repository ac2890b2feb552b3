package segments_test

import (
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/types"

	"leasehold/cluster/disk/segments"
	"leasehold/internal/oserr"
)

var listKey = []byte("Segments")

func TestOpen_SegmentThatIsNewerThanTheList_IsDamage(t *testing.T) {
	d := newDisk()
	must(t, d.open())
	must(t, d.log.StoreLogs(entries(1, 5, 100)))
	earlier, err := d.stable.Get(listKey)
	must(t, err)
	must(t, d.log.DeleteRange(5, 5)) // starts a segment
	must(t, d.log.StoreLogs(entries(5, 9, 100)))
	must(t, d.log.Close())
	before := d.files.String()

	for name, list := range map[string][]byte{"an earlier list": earlier, "no list": nil} {
		d.stable = raft.NewInmemStore()
		must(t, d.stable.Set(listKey, list))
		_, readErr := segments.Read(d.config())
		for _, err := range []error{readErr, d.open()} {
			if !oserr.IsDamage(err) || !strings.Contains(err.Error(), ".wal has entries, but is newer than the list") {
				t.Errorf("with %s: got %v, want a report of damage that names the segment", name, err)
			}
		}
		if d.files.String() != before {
			t.Errorf("with %s: Open has changed the segments", name)
		}
	}
}

// The power fails at every step of every change that starts or deletes a segment.
func TestOpen_PowerCutAtAnyStep_NeverRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, random := newDisk(), rand.New(rand.NewPCG(1, 2))
		var left []*disk
		cut := func() {
			list, _ := d.stable.Get(listKey) // a new log has no list
			for range 4 {
				after := &disk{files: d.files.AfterPowerCut(random), stable: raft.NewInmemStore()}
				must(t, after.stable.Set(listKey, list))
				left = append(left, after)
			}
		}
		config := d.config()
		config.Files, config.Stable = steppedFiles{d.files, cut}, steppedStable{d.stable, cut}
		log, err := segments.Open(config)
		must(t, err)
		defer log.Close()

		// restart opens what the cuts during a change have left. Each log must reach the index kept.
		restart := func(change string, err error, kept uint64) {
			must(t, err)
			synctest.Wait() // raft-wal rotates in the background
			if len(left) == 0 {
				t.Fatalf("%s: the power never failed", change)
			}
			for _, after := range left {
				readOnly, err := segments.Read(after.config())
				if err != nil {
					t.Fatalf("%s: Read failed after a power cut: %v", change, err)
				}
				_, err = read(readOnly)
				must(t, err)
				must(t, readOnly.Close())
				must(t, after.open())
				last, err := after.log.LastIndex()
				if err != nil || last < kept {
					t.Errorf("%s: LastIndex = %d, %v after a power cut, want at least %d", change, last, err, kept)
				}
				must(t, after.log.StoreLogs(entries(last+1, last+1, 100)))
				must(t, after.log.Close())
				must(t, after.open())
				must(t, after.log.Close())
			}
			left = nil
		}
		restart("first segment", log.StoreLogs(entries(1, 5, 100)), 0)
		restart("full tail", log.StoreLogs(entries(6, 6, small)), 5)
		restart("first entries of a segment", log.StoreLogs(entries(7, 12, 100)), 6)
		restart("conflict with a leader", log.DeleteRange(10, 12), 9)
		restart("compaction", log.DeleteRange(1, 7), 9)
		restart("installed snapshot", log.DeleteRange(8, 9), 0)
		restart("first entries after the snapshot", log.StoreLogs(entries(50, 55, 100)), 0)
	})
}

// steppedFiles calls step after it creates a file, and before it flushes or deletes a file.
type steppedFiles struct {
	types.VFS
	step func()
}

func (f steppedFiles) Create(dir, name string, size uint64) (types.WritableFile, error) {
	file, err := f.VFS.Create(dir, name, size)
	f.step()
	return steppedFile{file, f.step}, err
}

func (f steppedFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	file, err := f.VFS.OpenWriter(dir, name)
	return steppedFile{file, f.step}, err
}

func (f steppedFiles) Delete(dir, name string) error {
	f.step()
	return f.VFS.Delete(dir, name)
}

type steppedFile struct {
	types.WritableFile
	step func()
}

func (f steppedFile) Sync() error {
	f.step()
	return f.WritableFile.Sync()
}

// steppedStable calls step before and after it saves the list.
type steppedStable struct {
	raft.StableStore
	step func()
}

func (s steppedStable) Set(key, value []byte) error {
	s.step()
	defer s.step()
	return s.StableStore.Set(key, value)
}
