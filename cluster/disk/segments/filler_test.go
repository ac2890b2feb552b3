package segments_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"leasehold/cluster/disk/segments"
)

// filler is the byte that fills the unwritten part of a segment.
const filler = "\xF6"

// written returns the number of bytes that have been written to a tail segment, rounded up to a
// multiple of 8.
func written(tail []byte) int {
	return (bytes.Index(tail, bytes.Repeat([]byte(filler), 16)) + 7) / 8 * 8
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// checkZerosAreRefused simulates a crash of an open log. It then zeroes each written sector of the tail,
// both alone and together with all later sectors, and checks that Read refuses the log.
func checkZerosAreRefused(t *testing.T, d *disk) {
	t.Helper()
	tail := d.log.Tail()
	must(t, errors.Join(d.log.Close(), d.stable.SetUint64([]byte("LogEndsAt"), 0)))
	var whole []byte
	d.files.Change(tail, func(b []byte) []byte { whole = b; return b })
	if written(whole) < 2048 {
		t.Fatalf("the tail has only %d bytes, want at least 2048 to cover several sectors", written(whole))
	}
	for from := 0; from < written(whole); from += 512 {
		for _, to := range []int{from + 512, len(whole)} {
			damaged := bytes.Clone(whole)
			clear(damaged[from:to])
			d.files.Change(tail, func([]byte) []byte { return damaged })
			if log, err := segments.Read(d.config()); err == nil {
				log.Close()
				t.Errorf("Read accepted a tail with zeros from byte %d to %d of %d", from, to, written(whole))
			}
		}
	}
}

// After a crash, there is no record of where the log should end. Zeroed sectors must still be reported
// as damage, and not be mistaken for the end of the log.
func TestOpen_ZerosAfterCrash_Refuses(t *testing.T) {
	d, _ := filledDisk(t)
	must(t, d.open())
	must(t, d.log.StoreLogs(entries(91, 91, 2000))) // a large entry, so that some sectors contain no frame header
	checkZerosAreRefused(t, d)
}

// Older segments were preallocated with zeros instead of the filler. They open with all their entries,
// even after a power cut, and the next segment uses the filler.
func TestOpen_SegmentsWithoutFiller(t *testing.T) {
	d, want := filledDisk(t)
	d.files.Change(d.log.Tail(), func(b []byte) []byte {
		clear(b[written(b):])
		return b
	})
	list, err := d.stable.Get([]byte("Segments"))
	must(t, errors.Join(err, d.stable.Set([]byte("Segments"), bytes.Replace(list, []byte(`,"FilledFrom":0`), nil, 1))))

	must(t, d.open())
	d.files.StopFlushing()
	if d.log.StoreLogs(entries(91, 110, 100)) == nil {
		t.Fatal("StoreLogs succeeded although the flush failed")
	}
	d.log.Close()
	d.files = d.files.AfterPowerCut(rand.New(rand.NewPCG(1, 2)))
	must(t, d.open())
	if got, err := read(d.log); err != nil || got != want {
		t.Fatalf("got  %s, %v\nwant %s", got, err, want)
	}

	must(t, errors.Join(d.log.StoreLogs(entries(91, 91, small)), d.log.StoreLogs(entries(92, 120, 100))))
	must(t, errors.Join(d.log.Close(), d.open()))
	checkZerosAreRefused(t, d)
}
