package segments_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster/disk/segments"
)

const commit = "\x03\x00\x00\x00\x00\x00\x00\x00"

// crashedAfter writes one more entry with such data, and ends the process as a crash does. It
// returns the tail, and where in it that write begins.
func crashedAfter(t *testing.T, d *disk, data string) (tail []byte, begin int) {
	t.Helper()
	return crashedAfterEntry(t, d, raft.Log{Data: []byte(data)})
}

// crashedAfterEntry is like crashedAfter, for an entry with more fields than the data.
func crashedAfterEntry(t *testing.T, d *disk, entry raft.Log) (tail []byte, begin int) {
	t.Helper()
	must(t, d.open())
	d.files.Change(d.log.Tail(), func(b []byte) []byte { begin = written(b); return b })
	entry.Index, entry.Term = 91, 1
	must(t, d.log.StoreLog(&entry))
	must(t, errors.Join(d.log.Close(), d.stable.SetUint64([]byte("LogEndsAt"), 0)))
	d.files.Change(d.log.Tail(), func(b []byte) []byte { tail = bytes.Clone(b); return b })
	return tail, begin
}

// readWith reads the log of a disk with another tail.
func readWith(d *disk, tail []byte) (string, error) {
	d.files.Change(d.log.Tail(), func([]byte) []byte { return tail })
	log, err := segments.Read(d.config())
	if err != nil {
		return "", err
	}
	defer log.Close()
	return read(log)
}

// Users choose the data. Wherever its write is cut off, it is not taken for frames.
func TestRead_CutOffInDataLikeFrames_Opens(t *testing.T) {
	write := []byte("\x01\x00\x00\x00\x08\x00\x00\x00an entry")
	sum := crc32.Checksum(write, crc32.MakeTable(crc32.Castagnoli))
	write = binary.LittleEndian.AppendUint32(append(write, commit[:4]...), sum)
	for shift := range 8 {
		d, want := filled(t)
		tail, begin := crashedAfter(t, d, strings.Repeat("y", shift)+strings.Repeat(commit+string(write), 2))
		for cut := written(tail) - 1; cut > begin; cut-- {
			tail[cut] = filler[0]
			if got, err := readWith(d, tail); err != nil || got != want {
				t.Fatalf("shifted by %d, cut after %d bytes: %v\ngot  %s\nwant %s", shift, cut-begin, err, got, want)
			}
		}
	}
}

// The checksum and the time of an entry may contain the first bytes of a commit frame. A write that
// is cut off after these bytes is still an interrupted write.
func TestRead_CutOffAfterTrailerLikeACommit_Opens(t *testing.T) {
	for name, at := range map[string]time.Time{
		"in the nanoseconds and the zone": time.Unix(1_800_000_000, 123_456_515).In(time.FixedZone("UTC", 0)),
		"in the nanoseconds":              time.Unix(1_800_000_000, 3<<24).UTC(),
		"in the seconds":                  time.Unix(1_800_000_003, 0).UTC(),
		"with seconds in the zone":        time.Unix(1_800_000_000, 3<<24).In(time.FixedZone("", 1)),
	} {
		for shift := range 8 {
			d, want := filled(t)
			tail, begin := crashedAfterEntry(t, d, raft.Log{Data: make([]byte, shift), Extensions: []byte(commit[:4]), AppendedAt: at})
			for cut := written(tail) - len(commit); cut > begin; cut -= len(commit) {
				copy(tail[cut:], strings.Repeat(filler, len(commit)))
				if got, err := readWith(d, tail); err != nil || got != want {
					t.Errorf("%s, shifted by %d, cut after %d bytes: %v", name, shift, cut-begin, err)
				}
			}
		}
	}
}

// A power cut may take the sector that says where the data is, and leave the data.
func TestOpen_PowerCutInDataLikeCommits_Opens(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for i := range 64 {
		d, _ := filled(t)
		must(t, d.open())
		d.files.StopFlushing()
		if d.log.StoreLog(&raft.Log{Index: 91, Term: 1, Data: []byte(strings.Repeat("y", i) + strings.Repeat(commit, 200))}) == nil {
			t.Fatal("a write without a flush succeeds")
		}
		d.log.Close()
		d.files = d.files.AfterPowerCut(r)
		must(t, d.open())
		must(t, d.log.Close())
	}
}

// With a length that is too great, the last entry seems to be unfinished.
func TestRead_WrongLengthAfterCrash_Refuses(t *testing.T) {
	d, _ := filled(t)
	whole, begin := crashedAfter(t, d, strings.Repeat("x", 100))
	length := binary.LittleEndian.Uint32(whole[begin+4:])
	for _, more := range []uint32{1, 8, 16, 24, 256, 1 << 20} {
		tail := bytes.Clone(whole)
		binary.LittleEndian.PutUint32(tail[begin+4:], length+more)
		if _, err := readWith(d, tail); err == nil {
			t.Errorf("it opens with a length of %d more", more)
		}
		clear(tail[begin+8 : written(whole)])
		if _, err := readWith(d, tail); err == nil {
			t.Errorf("it opens with a length of %d more, and zeros after it", more)
		}
	}
}

// By its last byte the checksum of a commit may pass for a length, or for one that was cut off.
func TestRead_WrongBitAfterCrash_Refuses(t *testing.T) {
	for data, last := range map[string]byte{"386": 0, "933": filler[0]} {
		d, _ := filled(t)
		tail, begin := crashedAfter(t, d, data)
		if got := tail[written(tail)-1]; got != last {
			t.Fatalf("the commit of %q ends in %#x; this test needs data that makes it %#x", data, got, last)
		}
		for bit, end := 8*begin, 8*written(tail); bit < end; bit++ {
			tail[bit/8] ^= 1 << (bit % 8)
			if _, err := readWith(d, tail); err == nil {
				t.Errorf("it opens with bit %d wrong in %x", bit-8*begin, tail[begin:end/8])
			}
			tail[bit/8] ^= 1 << (bit % 8)
		}
	}
}
