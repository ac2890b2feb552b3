package disk

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"
)

// dataSyncFile is a log segment that is open for writing.
type dataSyncFile struct{ *os.File }

// Sync returns when the disk has stored the written data. raft-wal calls it at the end of every append.
func (f dataSyncFile) Sync() error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var syncErr error
	err = raw.Control(func(fd uintptr) { syncErr = fdatasync(int(fd)) })
	if err = cmp.Or(err, syncErr); err != nil {
		return &fs.PathError{Op: "fdatasync", Path: f.Name(), Err: err}
	}
	return nil
}

// fdatasync retries a call that a signal has interrupted, as [os.File.Sync] does.
func fdatasync(fd int) error {
	for {
		if err := syscall.Fdatasync(fd); err != syscall.EINTR {
			return err
		}
	}
}

// segmentFiles returns the file system for the log segments. Appends are made durable by fdatasync.
//
// The system call fdatasync flushes the data, and the metadata that is needed to read the data,
// such as the file size. In addition, fsync saves the modification time, which the log does not
// use. An append usually changes no other metadata, because a segment is written to its full size
// when it is created. So on a journaling file system, fsync would wait for a journal commit only to
// save the modification time.
//
// Only the creation of a segment uses fsync, for the file and its directory, because raft-wal implements Create.
func segmentFiles() types.VFS { return dataSyncFiles{walfs.New()} }

type dataSyncFiles struct{ types.VFS }

func (dataSyncFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	file, err := os.OpenFile(filepath.Join(dir, name), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	return dataSyncFile{file}, nil
}
