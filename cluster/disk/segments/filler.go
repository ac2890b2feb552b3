package segments

import (
	"bytes"
	"io"
)

// filler is the byte with which a new segment is filled. It is not zero, because damage often
// consists of zeros, and zeroed entries would look as if they had never been written. No frame (a
// record in a segment; see scan.go) starts with this byte, so raft-wal treats it as the end of the
// log. It also never occurs in UTF-8 text.
const filler = 0xF6

// fillPiece is the size of the writes that fill a segment. Linux may cache a file in units (folios)
// as large as the writes that created it, and each fsync of an append then scans a whole unit.
const fillPiece = 16 << 10

// writeFiller fills a new segment. This also makes appends faster: if the space were only reserved,
// the file system would have to record at each fsync which blocks have been written.
func writeFiller(file io.WriterAt, size int) error {
	piece := fillerBytes(fillPiece)
	for at := 0; at < size; at += fillPiece {
		if _, err := file.WriteAt(piece[:min(fillPiece, size-at)], int64(at)); err != nil {
			return err
		}
	}
	return nil
}

// image is the content of a segment file, read into memory.
type image struct {
	data []byte
	// filled is the number of bytes that initially held the filler. The last write of a segment may
	// extend beyond them, and there an unwritten byte is zero.
	filled int
}

// unwritten reports whether all bytes in a range still have their initial value.
func (m image) unwritten(from, to int) bool {
	border := min(max(from, m.filled), to)
	return count(m.data[from:border], filler)+count(m.data[border:to], 0) == to-from
}

// blank returns the initial content of the file, from the given offset to the end.
func (m image) blank(from int) []byte {
	data := make([]byte, len(m.data))
	copy(data, fillerBytes(m.filled))
	return data[from:]
}

func fillerBytes(size int) []byte { return bytes.Repeat([]byte{filler}, size) }

func count(data []byte, b byte) int { return bytes.Count(data, []byte{b}) }
