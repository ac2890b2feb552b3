package disk

import (
	"errors"
	"os"
	"path/filepath"

	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"

	"leasehold/internal/dirsync"
)

// Windows differs from Unix in two ways when a file is created, renamed or deleted.
//
// Durability. A new name is durable only after [dirsync.Flush]. A node calls that function wherever it
// fsyncs a directory on Unix, and treats an error in the same way.
//
// Open files. A file cannot be deleted or replaced while it is open, unless every opener has allowed
// that, which Go does not. raft-wal closes a segment before it deletes the segment. If the deletion
// fails nevertheless, the next start repeats it.

// segmentFiles returns the file system for the log segments. Appends are made durable by os.File.Sync.
// The two methods that fsync a directory are replaced, because raft-wal opens it only for reading.
func segmentFiles() types.VFS { return windowsFiles{walfs.New()} }

type windowsFiles struct{ types.VFS }

// Create reserves no space, because package segments fills the file immediately.
func (windowsFiles) Create(dir, name string, _ uint64) (types.WritableFile, error) {
	file, err := os.OpenFile(filepath.Join(dir, name), os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	if err := dirsync.Flush(dir); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

func (windowsFiles) Delete(dir, name string) error {
	if err := os.Remove(filepath.Join(dir, name)); err != nil {
		return err
	}
	return dirsync.Flush(dir)
}
