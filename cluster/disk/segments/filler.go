package segments

import "bytes"

// filler is what a new segment is filled with. It is not zero, because damage often is: entries
// that were zeroed would look as if they had never been written. No frame begins with this byte,
// so raft-wal takes it for the end, and no UTF-8 text has it.
const filler = 0xF6

// image is the file of a segment in memory.
type image struct {
	data []byte
	// filled is how many bytes were filler at first. The last write of a segment may reach beyond
	// them, where what was not written is zero.
	filled int
}

// unwritten reports whether the bytes of a range are as they were before the first write.
func (m image) unwritten(from, to int) bool {
	border := min(max(from, m.filled), to)
	return count(m.data[from:border], filler)+count(m.data[border:to], 0) == to-from
}

// blank returns what the file held from a place on before the first write.
func (m image) blank(from int) []byte {
	data := make([]byte, len(m.data))
	copy(data, fill(m.filled))
	return data[from:]
}

func fill(size int) []byte { return bytes.Repeat([]byte{filler}, size) }

func count(data []byte, b byte) int { return bytes.Count(data, []byte{b}) }
