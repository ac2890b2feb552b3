package disk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

const lockTimeout = 500 * time.Millisecond

// createLogFile makes an empty raft.db if there is none. It does so in one step, since the next
// start would take a part of one for damage.
func (f *Folder) createLogFile() error {
	if _, err := os.Stat(f.path(logFile)); !errors.Is(err, fs.ErrNotExist) {
		return nil // it exists, or opening it will say what is wrong
	}
	tmp, err := os.CreateTemp(f.Path, "."+logFile+"-*")
	if err != nil {
		return err
	}
	defer os.Remove(tmp.Name())
	if err := tmp.Close(); err != nil {
		return err
	}
	log, err := raftboltdb.New(raftboltdb.Options{Path: tmp.Name()})
	if err != nil {
		return err
	}
	if err := log.Close(); err != nil {
		return err
	}
	// A link fails if the name exists, and renaming would not: of two processes that start
	// on the same folder each would then lock a raft.db of its own.
	err = os.Link(tmp.Name(), f.path(logFile))
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return syncFolder(f.Path)
}

// openLogFile opens raft.db to be written, and locks the folder with it.
func (f *Folder) openLogFile() (*raftboltdb.BoltStore, error) {
	if err := f.createLogFile(); err != nil {
		return nil, fmt.Errorf("%s cannot be created: %w", logFile, cause(err))
	}
	bolt, err := raftboltdb.New(raftboltdb.Options{
		Path: f.path(logFile),
		BoltOptions: &bbolt.Options{
			Timeout: lockTimeout,
			// The list of free pages is rebuilt at start instead of being written
			// with every commit, which halves what a small commit writes.
			NoFreelistSync: true,
			FreelistType:   bbolt.FreelistMapType,
		},
		MsgpackUseNewTimeFormat: true,
	})
	if err != nil {
		return nil, fmt.Errorf("%s cannot be opened: %w", logFile, lockError(err))
	}
	// The previous process may have been killed before it flushed its last transaction, and Raft
	// acknowledges the entries and the vote that it finds without storing them again.
	if err := bolt.Sync(); err != nil {
		bolt.Close()
		return nil, fmt.Errorf("flush %s: %w", logFile, cause(err))
	}
	return bolt, nil
}

// readLogFile checks raft.db and opens it read-only. To open a damaged one for writing might
// destroy what could still be saved.
func readLogFile(path string) (*raftboltdb.BoltStore, error) {
	// The size has to be checked first: bbolt takes an empty file for a new one, and reads
	// the first pages without checking that they are there.
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fs.ErrNotExist
	case err != nil:
		return nil, fmt.Errorf("%s cannot be read: %w", logFile, cause(err))
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a file", logFile)
	case info.Size() < boltHeaderSize+boltMetaSize || info.Size() < boltMinPages*boltPageSize(path):
		return nil, fmt.Errorf("%s is damaged: it is cut short, to %d bytes", logFile, info.Size())
	}
	bolt, err := raftboltdb.New(raftboltdb.Options{
		Path:        path,
		BoltOptions: &bbolt.Options{ReadOnly: true, Timeout: lockTimeout},
	})
	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return nil, errInUse
	case err != nil:
		return nil, fmt.Errorf("%s is damaged or cannot be read: %w", logFile, cause(err))
	}
	// Now that it is locked, nobody else writes to it.
	if err := checkLogFile(path, "logs", "conf"); err != nil {
		bolt.Close()
		return nil, fmt.Errorf("%s is damaged: %w", logFile, cause(err))
	}
	return bolt, nil
}

// indexesIn returns the indexes of the entries in a log file, in order.
func indexesIn(path string) ([]uint64, error) {
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: lockTimeout})
	if err != nil {
		return nil, err
	}
	defer db.Close()
	var indexes []uint64
	err = db.View(func(tx *bbolt.Tx) error {
		return tx.Bucket([]byte("logs")).ForEach(func(key, _ []byte) error {
			if len(key) != 8 {
				return fmt.Errorf("an entry has the key %x", key)
			}
			indexes = append(indexes, binary.BigEndian.Uint64(key))
			return nil
		})
	})
	return indexes, err
}

// syncFolder makes new names in a folder durable.
func syncFolder(path string) error {
	folder, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(folder.Sync(), folder.Close())
}

// errInUse: another process, or another node in this one, has the folder open.
var errInUse = errors.New("it is in use by another process")

func lockError(err error) error {
	if errors.Is(err, bolterrors.ErrTimeout) {
		return errInUse
	}
	return cause(err)
}
