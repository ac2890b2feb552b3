package segments

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// writableFiles is the file system of a log that is open for writing. Its Create only opens the
// file, because list.create has already created it.
type writableFiles struct{ types.VFS }

func (f writableFiles) Create(dir, name string, _ uint64) (types.WritableFile, error) {
	return f.OpenWriter(dir, name)
}

var segmentName = regexp.MustCompile(`^[0-9]{20}-([0-9a-f]{16})\.wal$`)

// segmentID returns the ID in a name that matches segmentName. Each new segment gets a higher ID.
func segmentID(name string) uint64 {
	id, _ := strconv.ParseUint(segmentName.FindStringSubmatch(name)[1], 16, 64) // 16 digits always fit
	return id
}

// ListDir lists only segments. raft-wal calls the log corrupt if any other name ends in ".wal".
func (f writableFiles) ListDir(dir string) ([]string, error) {
	names, err := f.VFS.ListDir(dir)
	return slices.DeleteFunc(names, func(name string) bool { return !segmentName.MatchString(name) }), err
}

func (f writableFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	file, err := f.VFS.OpenWriter(dir, name)
	return shortReader{file}, err
}

func (f writableFiles) OpenReader(dir, name string) (types.ReadableFile, error) {
	return readOnlyFiles(f).OpenWriter(dir, name)
}

// shortReader is a file that avoids reading much more than one entry at a time.
type shortReader struct{ types.WritableFile }

const (
	walReadSize   = 64 << 10 // number of bytes that raft-wal reads for each entry
	shortReadSize = 1 << 10  // number of bytes that is enough for most entries
)

// ReadAt returns fewer bytes than requested if they contain a whole entry. raft-wal treats the
// short read as the end of the file and accepts it. This speeds up the start of a node, which reads
// every entry twice.
func (f shortReader) ReadAt(p []byte, at int64) (int, error) {
	if len(p) == walReadSize {
		n, err := f.WritableFile.ReadAt(p[:shortReadSize], at)
		if err != nil || uint32At(p, 0) == entryFrame && uint32At(p, 4) <= shortReadSize-frameSize {
			return n, cmp.Or(err, io.EOF)
		}
	}
	return f.WritableFile.ReadAt(p, at)
}

// readOnlyFiles is the file system of a log that is open for reading only.
type readOnlyFiles struct{ types.VFS }

// ListDir reports no files, because raft-wal would delete any file that is not in the list of
// segments.
func (readOnlyFiles) ListDir(string) ([]string, error) { return nil, nil }

func (readOnlyFiles) Create(string, string, uint64) (types.WritableFile, error) {
	return nil, errReadOnly
}

func (readOnlyFiles) Delete(string, string) error { return errReadOnly }

func (f readOnlyFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	file, err := f.VFS.OpenReader(dir, name)
	return shortReader{readOnly{file}}, err
}

func (f readOnlyFiles) OpenReader(dir, name string) (types.ReadableFile, error) {
	return f.OpenWriter(dir, name)
}

type readOnly struct{ types.ReadableFile }

func (readOnly) WriteAt([]byte, int64) (int, error) { return 0, errReadOnly }
func (readOnly) Sync() error                        { return errReadOnly }

var errReadOnly = errors.New("the log is read-only")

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

// image reads a listed segment into memory.
func (l *list) image(info types.SegmentInfo) (m image, err error) {
	if info.ID >= l.filledFrom {
		m.filled = int(info.SizeLimit)
	}
	m.data, err = l.read(segment.FileName(info))
	if err == nil && len(m.data) < int(info.SizeLimit) { // a segment is created at its full size
		err = fmt.Errorf("truncated to %d bytes", len(m.data))
	}
	return m, err
}

// flushTail makes the entries that [list.check] has found in the tail durable, and erases an
// interrupted write.
//
// The last complete write may exist only in the page cache, because the previous process was killed
// before its fsync or the fsync failed. Raft acknowledges the entries that it finds without storing
// them again. Another fsync alone is not enough: after a failed fsync, Linux considers the pages
// clean. So flushTail first writes the same bytes again. All earlier writes were durable before the
// last write began.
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
