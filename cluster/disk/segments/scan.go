package segments

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

// A segment file consists of a header and a sequence of frames, each of which starts at a multiple
// of 8 bytes. Numbers are little-endian, and the layout gives the size of each field in bytes:
//
//	header   magic 4 · 0 · version 1 · first index 8 · id 8 · codec 8
//	entry    kind 4 = 1 · length 4 · the log entry
//	index    kind 4 = 2 · length 4 · the offset of each entry 4 (only in a sealed segment)
//	commit   kind 4 = 3 · CRC-32C of all bytes since the previous commit frame 4
//
// Every write ends with a commit frame. In this package, "commit" means such a frame and is
// unrelated to Raft's commit index. The bytes after the last commit frame have not been written
// yet; see [image.unwritten].
const (
	headerSize  = 32
	frameSize   = 8
	entryFrame  = 1
	indexFrame  = 2
	commitFrame = 3
	// maxFrame exceeds the size of any entry or index. A larger length field is damaged.
	maxFrame = 16 << 20
	// sectorSize is the number of bytes that a disk writes atomically.
	sectorSize = 512
)

// errInterrupted means that a crash has interrupted the last write, so that write was never
// acknowledged.
var errInterrupted = errors.New("the last write was interrupted")

// contents describes a segment up to its last commit frame.
type contents struct {
	lastWrite int // offset at which the last complete write starts
	end       int // offset just after the last commit frame
	entries   int // number of log entries
	index     int // offset of the segment's index (its table of offsets), or 0 if it is not sealed
}

// scan parses a segment and verifies all its checksums. If it returns an error, the contents
// describe the complete writes before that error.
func (m image) scan() (contents, error) {
	data := m.data
	var committed, read contents
	lastEntry := -1 // offset of the last entry frame seen
	for at := headerSize; at+frameSize <= len(data); {
		kind, value := uint32At(data, at), uint32At(data, at+4)
		switch {
		case m.unwritten(at, at+frameSize):
			return committed, m.checkRemainder(committed.end, lastEntry)
		case m.endsInFrame(committed.end, at):
			return committed, errInterrupted
		case kind == commitFrame:
			if !m.hasChecksum(committed.end, at) {
				if !m.unwritten(at+frameSize, len(data)) {
					return committed, damaged(committed.end) // a later write exists, so this write was complete
				}
				return committed, m.checkRemainder(committed.end, lastEntry)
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
			return committed, damaged(at) // a frame header lies in one sector, so it cannot be half written
		}
		at += frameSize + aligned(int(value))
	}
	return committed, m.checkRemainder(committed.end, lastEntry)
}

// checkRemainder classifies the bytes after the last valid commit frame. It returns nil if they are
// unwritten. They are damaged if they contain a complete write, or if they end with a commit frame
// and none of their sectors is missing. Otherwise they are an interrupted write.
//
// A damaged length field may have hidden commit frames from scan, so checkRemainder searches for
// them after the last entry that scan found.
func (m image) checkRemainder(from, lastEntry int) error {
	if m.unwritten(from, len(m.data)) {
		return nil
	}
	to := len(m.data)
	for to-from >= frameSize && m.unwritten(to-frameSize, to) {
		to -= frameSize
	}
	rest := m.data[from:to]
	if lastEntry >= from {
		after, ok := m.skipEntry(lastEntry)
		if !ok {
			return damaged(lastEntry)
		}
		rest = m.data[min(after, to):to]
	}
	endsWithCommit := len(rest) >= frameSize && uint32At(rest, len(rest)-frameSize) == commitFrame
	wrongKind := to-from > frameSize && m.hasChecksum(from, to-frameSize) // a commit frame whose kind is damaged
	if hasCompleteWrite(rest) || wrongKind || endsWithCommit && !m.lacksSector(from, to) {
		return damaged(from)
	}
	return errInterrupted
}

// endsInFrame reports whether the write that started at offset from was cut off inside the 8-byte
// header of a frame. A power failure cannot cause this, but a file size limit can. Accepting this
// case has a drawback: if damage turns the final bytes of the last commit frame into filler, the
// damage is mistaken for an interrupted write.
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

// hasChecksum reports whether a frame contains the checksum of the write that started at offset
// from.
func (m image) hasChecksum(from, frame int) bool {
	return checksum(m.data[from:frame]) == uint32At(m.data, frame+4)
}

// hasCompleteWrite reports whether data contains a complete write: two commit frames, of which the
// second has the checksum of the bytes between them.
func hasCompleteWrite(data []byte) bool {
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

// lacksSector reports whether any sector in a range is unwritten.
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

func damaged(from int) error { return fmt.Errorf("invalid data at or after byte %d", from) }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(data []byte) uint32 { return crc32.Checksum(data, castagnoli) }

func aligned(n int) int { return (n + frameSize - 1) / frameSize * frameSize }

func uint32At(data []byte, at int) uint32 { return binary.LittleEndian.Uint32(data[at:]) }
