package segments_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"leasehold/cluster/disk/segments"
)

const filler = "\xF6"

// written is how many bytes of a tail have been written: a multiple of 8.
func written(tail []byte) int {
	return (bytes.Index(tail, bytes.Repeat([]byte(filler), 16)) + 7) / 8 * 8
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// zerosAreRefused ends the process of an open log as a crash does. Then it zeroes each sector
// of the tail that has entries, alone and with all that follow.
func zerosAreRefused(t *testing.T, d *disk) {
	t.Helper()
	tail := d.log.Tail()
	must(t, errors.Join(d.log.Close(), d.stable.SetUint64([]byte("LogEndsAt"), 0)))
	var whole []byte
	d.files.Change(tail, func(b []byte) []byte { whole = b; return b })
	if written(whole) < 2048 {
		t.Fatalf("the tail has %d bytes; this test shows little", written(whole))
	}
	for from := 0; from < written(whole); from += 512 {
		for _, to := range []int{from + 512, len(whole)} {
			damaged := bytes.Clone(whole)
			clear(damaged[from:to])
			d.files.Change(tail, func([]byte) []byte { return damaged })
			if log, err := segments.Read(d.config()); err == nil {
				log.Close()
				t.Errorf("it opens with zeros from %d to %d of %d bytes", from, to, written(whole))
			}
		}
	}
}

// After a crash nothing says where the log should end. Still, zeros are not taken for its end.
func TestOpen_ZerosAfterCrash_Refuses(t *testing.T) {
	d, _ := filled(t)
	must(t, d.open())
	must(t, d.log.StoreLogs(entries(91, 91, 2000))) // some sectors without a frame
	zerosAreRefused(t, d)
}

// Segments that were made with zeros open whole, also after a power cut. The next gets the filler.
func TestOpen_SegmentsWithoutFiller(t *testing.T) {
	d, want := filled(t)
	d.files.Change(d.log.Tail(), func(b []byte) []byte {
		clear(b[written(b):])
		return b
	})
	list, err := d.stable.Get([]byte("Segments"))
	must(t, errors.Join(err, d.stable.Set([]byte("Segments"), bytes.Replace(list, []byte(`,"FilledFrom":0`), nil, 1))))

	must(t, d.open())
	d.files.StopFlushing()
	if d.log.StoreLogs(entries(91, 110, 100)) == nil {
		t.Fatal("a write without a flush succeeds")
	}
	d.log.Close()
	d.files = d.files.AfterPowerCut(rand.New(rand.NewPCG(1, 2)))
	must(t, d.open())
	if got, err := read(d.log); err != nil || got != want {
		t.Fatalf("got  %s, %v\nwant %s", got, err, want)
	}

	must(t, errors.Join(d.log.StoreLogs(entries(91, 91, small)), d.log.StoreLogs(entries(92, 120, 100))))
	must(t, errors.Join(d.log.Close(), d.open()))
	zerosAreRefused(t, d)
}
