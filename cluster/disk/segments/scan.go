package segments

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

// A segment is a file of frames, which begin at multiples of 8. Numbers are little-endian:
//
//	header   magic 4 · 0 · version 1 · first index 8 · id 8 · codec 8
//	entry    kind 4 = 1 · length 4 · the entry
//	index    kind 4 = 2 · length 4 · the place of each entry 4: the segment is sealed
//	commit   kind 4 = 3 · CRC-32C of all that follows the commit before 4
//
// What follows the last commit has not been written yet, see [image.unwritten].
const (
	headerSize  = 32
	frameSize   = 8
	entryFrame  = 1
	indexFrame  = 2
	commitFrame = 3
	// maxFrame is more than an entry or an index has. A longer one has a damaged length.
	maxFrame = 16 << 20
	// sectorSize is what a disk writes whole or not at all.
	sectorSize = 512
)

// errInterrupted: a crash has cut off the last write. Nobody was told that it had succeeded.
var errInterrupted = errors.New("its last write was interrupted")

// contents is what a segment holds up to its last commit.
type contents struct {
	lastWrite int // where the write begins that ends with that commit
	end       int // behind that commit
	entries   int
	index     int // where the index begins, 0 if there is none
}

// scan reads a segment and compares all checksums. With errInterrupted the contents are valid.
func (m image) scan() (contents, error) {
	data := m.data
	var committed, read contents
	lastEntry := -1 // where its frame begins
	for at := headerSize; at+frameSize <= len(data); {
		kind, value := uint32At(data, at), uint32At(data, at+4)
		switch {
		case m.unwritten(at, at+frameSize):
			return committed, m.afterCommit(committed.end, lastEntry)
		case m.endsInFrame(committed.end, at):
			return committed, errInterrupted
		case kind == commitFrame:
			if !m.hasChecksum(committed.end, at) {
				if !m.unwritten(at+frameSize, len(data)) {
					return committed, damaged(committed.end) // writes follow, so this one was complete
				}
				return committed, m.afterCommit(committed.end, lastEntry)
			}
			read.lastWrite, read.end = committed.end, at+frameSize
			committed = read
			at = read.end
			continue
		case kind == entryFrame && value <= maxFrame:
			read.entries++
			lastEntry = at
		case kind == indexFrame && value <= maxFrame:
			read.index = at + frameSize
		default:
			return committed, damaged(at) // a frame lies in one sector, which was written
		}
		at += frameSize + aligned(int(value))
	}
	return committed, m.afterCommit(committed.end, lastEntry)
}

// afterCommit says what follows the last good commit. It is damaged if a whole write comes
// later, or if it ends with a commit and all of its sectors are there. A wrong length may
// have hidden those from the scan, so they are searched for behind the last entry that it found.
func (m image) afterCommit(from, lastEntry int) error {
	if m.unwritten(from, len(m.data)) {
		return nil
	}
	to := len(m.data)
	for to-from >= frameSize && m.unwritten(to-frameSize, to) {
		to -= frameSize
	}
	rest := m.data[from:to]
	if lastEntry >= from {
		behind, ok := m.skipData(lastEntry)
		if !ok {
			return damaged(lastEntry)
		}
		rest = m.data[min(behind, to):to]
	}
	endsWithCommit := len(rest) >= frameSize && uint32At(rest, len(rest)-frameSize) == commitFrame
	wrongKind := to-from > frameSize && m.hasChecksum(from, to-frameSize) // of a commit
	if hasWrite(rest) || wrongKind || endsWithCommit && !m.lacksSector(from, to) {
		return damaged(from)
	}
	return errInterrupted
}

// endsInFrame reports whether the write that began at from was cut off within the 8 bytes of a
// frame. A power cut cannot do that, but a limit on the size of files can. The price: a last commit
// whose final bytes were damaged into filler looks the same.
func (m image) endsInFrame(from, frame int) bool {
	part := m.data[frame : frame+frameSize]
	for len(part) > 1 && part[len(part)-1] == filler {
		part = part[:len(part)-1]
	}
	if len(part) == frameSize || !m.unwritten(frame+frameSize, len(m.data)) || m.hasChecksum(from, frame) {
		return false
	}
	commit := binary.LittleEndian.AppendUint32([]byte{commitFrame, 0, 0, 0}, checksum(m.data[from:frame]))
	return part[0] == entryFrame || part[0] == indexFrame || bytes.HasPrefix(commit, part)
}

// hasChecksum reports whether a frame has the checksum of the write that began at from.
func (m image) hasChecksum(from, frame int) bool {
	return checksum(m.data[from:frame]) == uint32At(m.data, frame+4)
}

// hasWrite reports whether a whole write lies anywhere in data: a commit, and another with the
// checksum of what is between them.
func hasWrite(data []byte) bool {
	begin := -1
	for at := 0; at+frameSize <= len(data); at += frameSize {
		if uint32At(data, at) != commitFrame {
			continue
		}
		if begin >= 0 && begin < at && checksum(data[begin:at]) == uint32At(data, at+4) {
			return true
		}
		begin = at + frameSize
	}
	return false
}

// lacksSector reports whether a sector within a range was not written.
func (m image) lacksSector(from, to int) bool {
	for from < to {
		next := min(from+sectorSize-from%sectorSize, to)
		if m.unwritten(from, next) {
			return true
		}
		from = next
	}
	return false
}

func damaged(from int) error { return fmt.Errorf("bytes from %d on are not what they should be", from) }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(data []byte) uint32 { return crc32.Checksum(data, castagnoli) }

func aligned(n int) int { return (n + frameSize - 1) / frameSize * frameSize }

func uint32At(data []byte, at int) uint32 { return binary.LittleEndian.Uint32(data[at:]) }
