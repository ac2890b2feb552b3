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

// segmentFiles returns the file system of the log, in which appends are flushed by fdatasync.
//
// Fdatasync makes the data durable, and all metadata that is needed to read the data, such as the
// size of the file. Fsync also saves the modification time, which the log does not use. An append
// usually changes no other metadata, because a segment is filled when it is created. So on a file
// system with a journal, fsync would wait for a journal commit only to save that time.
//
// A new segment and its directory are still flushed by fsync, since Create is raft-wal's.
func segmentFiles() types.VFS { return dataSyncFiles{walfs.New()} }

type dataSyncFiles struct{ types.VFS }

func (dataSyncFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	file, err := os.OpenFile(filepath.Join(dir, name), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	return dataSyncFile{file}, nil
}

type dataSyncFile struct{ *os.File }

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
