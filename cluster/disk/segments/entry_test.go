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

// commitFrame is a frame of the type that ends a write in a segment file, with a zero checksum.
const commitFrame = "\x03\x00\x00\x00\x00\x00\x00\x00"

// crashedAfter appends one entry with the given data and then simulates a crash. It returns the
// contents of the tail segment and the offset at which the last write begins.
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

// readWith replaces the contents of the tail segment and then reads the log.
func readWith(d *disk, tail []byte) (string, error) {
	d.files.Change(d.log.Tail(), func([]byte) []byte { return tail })
	log, err := segments.Read(d.config())
	if err != nil {
		return "", err
	}
	defer log.Close()
	return read(log)
}

// Users choose the data of an entry, so the data may look like frames of the segment format. Wherever
// the write is cut off, Read must not interpret the data as frames.
func TestRead_CutOffInDataLikeFrames_Opens(t *testing.T) {
	write := []byte("\x01\x00\x00\x00\x08\x00\x00\x00an entry")
	sum := crc32.Checksum(write, crc32.MakeTable(crc32.Castagnoli))
	write = binary.LittleEndian.AppendUint32(append(write, commitFrame[:4]...), sum)
	for shift := range 8 {
		d, want := filledDisk(t)
		tail, begin := crashedAfter(t, d, strings.Repeat("y", shift)+strings.Repeat(commitFrame+string(write), 2))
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
			d, want := filledDisk(t)
			tail, begin := crashedAfterEntry(t, d, raft.Log{Data: make([]byte, shift), Extensions: []byte(commitFrame[:4]), AppendedAt: at})
			for cut := written(tail) - len(commitFrame); cut > begin; cut -= len(commitFrame) {
				copy(tail[cut:], strings.Repeat(filler, len(commitFrame)))
				if got, err := readWith(d, tail); err != nil || got != want {
					t.Errorf("%s, shifted by %d, cut after %d bytes: %v", name, shift, cut-begin, err)
				}
			}
		}
	}
}

// A power cut may lose the sector with the header of an entry but keep the sectors with its data. The
// log must open even if that data looks like commit frames.
func TestOpen_PowerCutInDataLikeCommits_Opens(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for i := range 64 {
		d, _ := filledDisk(t)
		must(t, d.open())
		d.files.StopFlushing()
		if d.log.StoreLog(&raft.Log{Index: 91, Term: 1, Data: []byte(strings.Repeat("y", i) + strings.Repeat(commitFrame, 200))}) == nil {
			t.Fatal("StoreLog succeeded although the flush failed")
		}
		d.log.Close()
		d.files = d.files.AfterPowerCut(r)
		must(t, d.open())
		must(t, d.log.Close())
	}
}

// If corruption increases the length of the last entry, the entry looks like an interrupted write.
// Read must still detect the damage, because the entry may have been acknowledged.
func TestRead_WrongLengthAfterCrash_Refuses(t *testing.T) {
	d, _ := filledDisk(t)
	whole, begin := crashedAfter(t, d, strings.Repeat("x", 100))
	length := binary.LittleEndian.Uint32(whole[begin+4:])
	for _, more := range []uint32{1, 8, 16, 24, 256, 1 << 20} {
		tail := bytes.Clone(whole)
		binary.LittleEndian.PutUint32(tail[begin+4:], length+more)
		if _, err := readWith(d, tail); err == nil {
			t.Errorf("Read accepted an entry whose length is too large by %d", more)
		}
		clear(tail[begin+8 : written(whole)])
		if _, err := readWith(d, tail); err == nil {
			t.Errorf("Read accepted an entry whose length is too large by %d and is followed by zeros", more)
		}
	}
}

// Read detects every flipped bit in the last write. The data is chosen so that the checksum in the
// commitFrame frame ends in zero or in the filler byte, which makes the checksum resemble the length of an
// entry, or a length that was cut off.
func TestRead_WrongBitAfterCrash_Refuses(t *testing.T) {
	for data, last := range map[string]byte{"386": 0, "933": filler[0]} {
		d, _ := filledDisk(t)
		tail, begin := crashedAfter(t, d, data)
		if got := tail[written(tail)-1]; got != last {
			t.Fatalf("the commit of %q ends in %#x; this test needs data that makes it %#x", data, got, last)
		}
		for bit, end := 8*begin, 8*written(tail); bit < end; bit++ {
			tail[bit/8] ^= 1 << (bit % 8)
			if _, err := readWith(d, tail); err == nil {
				t.Errorf("Read accepted the write with bit %d flipped: %x", bit-8*begin, tail[begin:end/8])
			}
			tail[bit/8] ^= 1 << (bit % 8)
		}
	}
}
