package disk

import (
	"errors"
	"os"
	"path/filepath"

	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"
	"golang.org/x/sys/windows"
)

// Windows differs from Unix in two ways when a file is created, renamed or deleted.
//
// Durability. NTFS records a change of a name in its journal, which makes the change atomic, but it
// writes the journal later. So a new name is durable only after [syncDir], which calls FlushFileBuffers
// on the directory. A node calls syncDir wherever it fsyncs a directory on Unix, and treats an error in
// the same way. Microsoft specifies this flush in [MS-FSA], "Server Requests Flushing Cached Data". It
// has not been tested with a power cut.
//
// Open files. A file cannot be deleted or replaced while it is open, unless every opener has allowed
// that, which Go does not. raft-wal closes a segment before it deletes the segment. If the deletion
// fails nevertheless, the next start repeats it.

// openToSync opens a directory for writing, which FlushFileBuffers requires.
func openToSync(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_WRONLY|windows.O_FILE_FLAG_BACKUP_SEMANTICS, 0)
}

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
	if err := syncDir(dir); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

func (windowsFiles) Delete(dir, name string) error {
	if err := os.Remove(filepath.Join(dir, name)); err != nil {
		return err
	}
	return syncDir(dir)
}
