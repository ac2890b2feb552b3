package segments

import (
	"bytes"
	"io"
)

// filler is what a new segment is filled with. It is not zero, because damage often is: entries
// that were zeroed would look as if they had never been written. No frame begins with this byte,
// so raft-wal takes it for the end, and no UTF-8 text has it.
const filler = 0xF6

// fillPiece is the size of the writes that fill a segment. Linux may cache a file in units (folios)
// as large as the writes that created it, and each flush of an append then scans a whole unit.
const fillPiece = 16 << 10

// writeFiller fills a new segment. That also makes appends faster: where space is only reserved, the
// file system has to record at each flush which blocks have been written since.
func writeFiller(file io.WriterAt, size int) error {
	piece := fill(fillPiece)
	for at := 0; at < size; at += fillPiece {
		if _, err := file.WriteAt(piece[:min(fillPiece, size-at)], int64(at)); err != nil {
			return err
		}
	}
	return nil
}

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
