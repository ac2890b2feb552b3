package segments_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"leasehold/cluster/clustertest"
	"leasehold/cluster/disk/segments"
)

// small is a segment size that holds about fifty entries.
const small = 8 << 10

// disk holds a log together with the storage that survives a restart.
type disk struct {
	files  *clustertest.Files
	stable *raft.InmemStore
	log    *segments.Log
}

func newDisk() *disk {
	return &disk{files: clustertest.NewFiles(), stable: raft.NewInmemStore()}
}

func (d *disk) config() segments.Config {
	return segments.Config{Dir: "log", Files: d.files, Stable: d.stable, Size: small}
}

func (d *disk) open() (err error) {
	d.log, err = segments.Open(d.config())
	return err
}

// entries makes the entries first to last with data of the given size.
func entries(first, last uint64, size int) (all []*raft.Log) {
	for i := first; i <= last; i++ {
		all = append(all, &raft.Log{Index: i, Term: 1, Type: raft.LogCommand, Data: bytes.Repeat([]byte{byte(i)}, size)})
	}
	return all
}

// read returns the indexes and first bytes of all entries.
func read(log raft.LogStore) (string, error) {
	first, err := log.FirstIndex()
	last, lastErr := log.LastIndex()
	if err := errors.Join(err, lastErr); err != nil {
		return "", err
	}
	var b strings.Builder
	for i := first; i <= last && i > 0; i++ {
		var e raft.Log
		if err := log.GetLog(i, &e); err != nil {
			return "", fmt.Errorf("entry %d of %d to %d: %w", i, first, last, err)
		}
		fmt.Fprintf(&b, "%d:%x*%d ", e.Index, e.Data[:min(1, len(e.Data))], len(e.Data))
	}
	return b.String(), nil
}

// This test applies random appends, deletions, restarts and power cuts to the log, and compares the
// log with Raft's in-memory store after every step. A write that a power cut interrupts must be either
// complete or absent.
func TestLog_MatchesInMemoryStore(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d, model := newDisk(), raft.NewInmemStore()
		r := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		check := func(err error) {
			if err != nil {
				t.Fatal(err)
			}
		}
		check(d.open())
		defer func() { d.log.Close() }()
		next := uint64(1)
		t.Repeat(map[string]func(*rapid.T){
			"append": func(t *rapid.T) {
				all := entries(next, next+rapid.Uint64Range(0, 30).Draw(t, "more"), r.IntN(400))
				check(errors.Join(d.log.StoreLogs(all), model.StoreLogs(all)))
				next += uint64(len(all))
			},
			"power cut": func(t *rapid.T) {
				all := entries(next, next+uint64(r.IntN(30)), r.IntN(400))
				d.files.StopFlushing()
				if d.log.StoreLogs(all) == nil {
					t.Fatal("StoreLogs succeeded although the flush failed")
				}
				d.log.Close()
				d.files = d.files.AfterPowerCut(r)
				check(d.open())
				last, err := d.log.LastIndex()
				check(err)
				if last >= next { // the whole write survived
					check(model.StoreLogs(all))
					next += uint64(len(all))
				}
			},
			"kill": func(t *rapid.T) {
				d.log.Close()
				check(d.open())
			},
			"compact": func(t *rapid.T) {
				first, _ := model.FirstIndex()
				if next-first < 2 || first == 0 {
					t.Skip()
				}
				to := rapid.Uint64Range(first, next-2).Draw(t, "to")
				check(errors.Join(d.log.DeleteRange(first, to), model.DeleteRange(first, to)))
			},
			"cut off the end": func(t *rapid.T) {
				first, _ := model.FirstIndex()
				if next-first < 2 || first == 0 {
					t.Skip()
				}
				from := rapid.Uint64Range(first+1, next-1).Draw(t, "from")
				check(errors.Join(d.log.DeleteRange(from, next-1), model.DeleteRange(from, next-1)))
				next = from
			},
			"replace by a snapshot": func(t *rapid.T) {
				first, _ := model.FirstIndex()
				if first == 0 {
					t.Skip()
				}
				check(d.log.DeleteRange(first, next-1))
				model = raft.NewInmemStore()
				next += rapid.Uint64Range(0, 100).Draw(t, "ahead")
			},
			"": func(t *rapid.T) {
				want, err := read(model)
				check(err)
				got, err := read(d.log)
				check(err)
				if got != want {
					t.Fatalf("got  %s\nwant %s", got, want)
				}
			},
		})
	})
}

// After a failed write, Raft keeps running for a while and may write or delete at the same indexes.
// The log refuses these changes, and can be reopened with every acknowledged entry.
func TestLog_UsedAfterFailedWrite_OpensAgain(t *testing.T) {
	for name, use := range map[string]func(*segments.Log) error{
		"write":  func(log *segments.Log) error { return log.StoreLogs(entries(6, 6, 100)) },
		"delete": func(log *segments.Log) error { return log.DeleteRange(5, 5) },
	} {
		t.Run(name, func(t *testing.T) {
			d := newDisk()
			if err := d.open(); err != nil {
				t.Fatal(err)
			}
			if err := d.log.StoreLogs(entries(1, 5, 100)); err != nil {
				t.Fatal(err)
			}
			d.files.StopFlushing()
			if d.log.StoreLogs(entries(6, 25, 100)) == nil {
				t.Fatal("StoreLogs succeeded although the flush failed")
			}
			d.files.FlushAgain()
			if use(d.log) == nil {
				t.Error("the log accepted a change after a failed write")
			}
			if err := errors.Join(d.log.Close(), d.open()); err != nil {
				t.Fatal(err)
			}
			defer d.log.Close()
			if last, err := d.log.LastIndex(); err != nil || last < 5 {
				t.Errorf("after reopening, LastIndex = %d, %v, want at least 5", last, err)
			}
		})
	}
}

// Entries of every size are read back intact, including entries that need more than one read.
func TestGetLog_AnySize(t *testing.T) {
	d := newDisk()
	if err := d.open(); err != nil {
		t.Fatal(err)
	}
	var all []*raft.Log
	for _, around := range []int{8, 1 << 10, 64 << 10} {
		for size := around - 40; size < around+8; size++ {
			if size >= 0 {
				all = append(all, entries(uint64(len(all)+1), uint64(len(all)+1), size)...)
			}
		}
	}
	if err := d.log.StoreLogs(all); err != nil {
		t.Fatal(err)
	}
	for range 2 { // in the tail, and in a sealed segment
		for _, want := range all {
			var got raft.Log
			if err := d.log.GetLog(want.Index, &got); err != nil || !bytes.Equal(got.Data, want.Data) {
				t.Errorf("GetLog of an entry of %d bytes returned %d bytes, %v, want the stored data", len(want.Data), len(got.Data), err)
			}
		}
		if err := errors.Join(d.log.Close(), d.open()); err != nil {
			t.Fatal(err)
		}
	}
	d.log.Close()
}
