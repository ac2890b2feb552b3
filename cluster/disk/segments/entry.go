package segments

import "encoding/binary"

// The layout of a log entry inside its frame:
//
//	head      index · term · type · length of the data, each a varint
//	data      chosen by users, so it may look like frames
//	trailer   checksum · time
const (
	maxHead    = 24
	maxTrailer = 32
)

// skipData returns an offset after the data of the entry whose frame starts at the given offset. No
// checksum covers an unfinished write, but both the frame and the entry's head contain a length,
// and ok is false if the two lengths disagree. If the head was not written, nothing is skipped.
func (m image) skipData(frame int) (after int, ok bool) {
	begin := frame + frameSize
	end := begin + int(uint32At(m.data, frame+4))
	if dataEnd, ok := m.dataEnd(begin); ok && dataEnd < end && end <= dataEnd+maxTrailer {
		return aligned(dataEnd), true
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
