package segments

import "encoding/binary"

// An entry within its frame:
//
//	head      index · term · type · length of the data, each a varint
//	data      users choose it, so it may look like frames
//	trailer   its checksum · the time
const (
	maxHead    = 24
	maxTrailer = 32
)

// skipData returns a place behind the data of the entry whose frame begins at that byte. No
// checksum covers an unfinished write, but frame and head both tell a length: ok is false if they
// disagree. Without a head nothing is skipped.
func (m image) skipData(frame int) (behind int, ok bool) {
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

// dataEnd reads the head that begins at that byte.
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
