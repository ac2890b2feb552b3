package segments

import "encoding/binary"

// The layout of a log entry inside its frame:
//
//	head      index · term · type · length of the data, each a varint
//	data      chosen by users
//	trailer   length of the checksum 1 · checksum · time, as encoded by time.Time.MarshalBinary
//
// Both the data and the trailer may look like frames.
const (
	maxHead    = 24
	maxTrailer = 32
)

// skipEntry returns an offset after the entry whose frame starts at the given offset. No checksum
// covers an unfinished write, but both the frame and the entry's fields give a length, and ok is
// false if the two lengths disagree. Only the parts whose length was written are skipped.
func (m image) skipEntry(frame int) (after int, ok bool) {
	begin := frame + frameSize
	end := begin + int(uint32At(m.data, frame+4))
	if dataEnd, ok := m.dataEnd(begin); ok && dataEnd < end && end <= dataEnd+maxTrailer {
		if m.trailerEnd(dataEnd) == end {
			return aligned(end), true
		}
		return aligned(dataEnd), true // a damaged length in the frame must not hide a commit frame
	}
	for at := begin; at < begin+maxHead; at += frameSize {
		if at+frameSize > len(m.data) || m.unwritten(at, at+frameSize) {
			return begin, true
		}
	}
	return 0, false
}

// dataEnd decodes the head that starts at the given offset, and returns the offset at which the
// entry's data ends.
func (m image) dataEnd(at int) (end int, ok bool) {
	var number uint64
	for range 4 {
		var size int
		if number, size = binary.Uvarint(m.data[at:]); size <= 0 {
			return 0, false
		}
		at += size
	}
	return at + int(number), number <= maxFrame
}

// trailerEnd returns the offset at which the trailer that starts at the given offset ends, or 0 if
// the trailer is incomplete or invalid.
func (m image) trailerEnd(at int) int {
	if at >= len(m.data) {
		return 0
	}
	at += 1 + int(m.data[at])
	if at >= len(m.data) {
		return 0
	}
	switch m.data[at] { // the version of the time's encoding
	case 1:
		return at + 15
	case 2:
		return at + 16
	}
	return 0
}
