package segments

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// created are the files of a log that is written to. The list has created each one before
// raft-wal asks for it.
type created struct{ types.VFS }

func (f created) Create(dir, name string, _ uint64) (types.WritableFile, error) {
	return f.OpenWriter(dir, name)
}

func (f created) OpenWriter(dir, name string) (types.WritableFile, error) {
	file, err := f.VFS.OpenWriter(dir, name)
	return shortReader{file}, err
}

func (f created) OpenReader(dir, name string) (types.ReadableFile, error) {
	return unchanged(f).OpenWriter(dir, name)
}

// shortReader is a file of which no more is read than is needed.
type shortReader struct{ types.WritableFile }

const (
	muchRead   = 64 << 10 // what raft-wal reads for each entry
	enoughRead = 1 << 10  // what most entries need
)

// ReadAt reads less than it is asked to if an entry ends before. Raft-wal takes that for the end
// of the file, and is content. A start reads every entry twice.
func (f shortReader) ReadAt(p []byte, at int64) (int, error) {
	if len(p) == muchRead {
		n, err := f.WritableFile.ReadAt(p[:enoughRead], at)
		if err != nil || uint32At(p, 0) == entryFrame && uint32At(p, 4) <= enoughRead-frameSize {
			return n, cmp.Or(err, io.EOF)
		}
	}
	return f.WritableFile.ReadAt(p, at)
}

// unchanged are the files of a log that is only read.
type unchanged struct{ types.VFS }

// ListDir tells raft-wal of no files, for it would delete those that are in no list.
func (unchanged) ListDir(string) ([]string, error) { return nil, nil }

func (unchanged) Create(string, string, uint64) (types.WritableFile, error) { return nil, errReadOnly }

func (unchanged) Delete(string, string) error { return errReadOnly }

func (f unchanged) OpenWriter(dir, name string) (types.WritableFile, error) {
	file, err := f.VFS.OpenReader(dir, name)
	return shortReader{readOnly{file}}, err
}

func (f unchanged) OpenReader(dir, name string) (types.ReadableFile, error) {
	return f.OpenWriter(dir, name)
}

type readOnly struct{ types.ReadableFile }

func (readOnly) WriteAt([]byte, int64) (int, error) { return 0, errReadOnly }
func (readOnly) Sync() error                        { return errReadOnly }

var errReadOnly = errors.New("this log was opened to be read")

func (c Config) read(name string) ([]byte, error) {
	file, err := c.Files.OpenReader(c.Dir, name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data := bytes.NewBuffer(make([]byte, 0, c.Size+bytes.MinRead))
	_, err = data.ReadFrom(io.NewSectionReader(file, 0, 1<<32))
	return data.Bytes(), err
}

// image reads a segment of the list.
func (l *list) image(info types.SegmentInfo) (m image, err error) {
	if info.ID >= l.filledFrom {
		m.filled = int(info.SizeLimit)
	}
	m.data, err = l.read(segment.FileName(info))
	if err == nil && len(m.data) < int(info.SizeLimit) { // which its file has from the start
		err = fmt.Errorf("it is cut short, to %d bytes", len(m.data))
	}
	return m, err
}

// flushTail makes the tail durable as [list.check] found it, and erases an interrupted write.
//
// The last complete write may exist only in the page cache, because the previous process was killed
// before its flush or the flush failed. Raft acknowledges the entries that it finds without storing
// them again. A flush alone is not enough: after a failed flush, Linux considers the pages clean. So
// the same bytes are written again first. All earlier writes were flushed before that write began.
func (l *list) flushTail(info types.SegmentInfo, tail contents, interrupted bool) error {
	m, err := l.image(info)
	if err != nil {
		return err
	}
	data := m.data[tail.lastWrite:tail.end]
	if interrupted {
		data = slices.Concat(data, m.blank(tail.end))
	}
	file, err := l.Files.OpenWriter(l.Dir, segment.FileName(info))
	if err != nil {
		return err
	}
	_, err = file.WriteAt(data, int64(tail.lastWrite))
	return errors.Join(err, file.Sync(), file.Close())
}
