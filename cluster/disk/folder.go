package disk

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// A data folder holds
//
//	node.json    whose folder it is (Identity)
//	raft.db      Raft's term and vote (bbolt); and its log, if version 1 was written
//	log/         Raft's log, since version 2 (package segments)
//	snapshots/   the latest two snapshots
const (
	identityFile  = "node.json"
	logFile       = "raft.db"
	segmentsDir   = "log"
	snapshotsDir  = "snapshots"
	snapshotsKept = 2
	// segmentSize is the size of a segment in bytes. Compaction frees space in whole segments.
	segmentSize = 1 << 20
)

// The versions of a folder, as node.json has them. An existing one keeps its own.
const (
	inDatabase = 1 // the log is in raft.db
	inSegments = 2
)

// The names under which Raft keeps its term and vote in raft.db.
const (
	termKey     = "CurrentTerm"
	voteTermKey = "LastVoteTerm"
	voteKey     = "LastVoteCand"
)

// Folder is a [Disk] in a folder of the file system.
type Folder struct {
	Path   string
	Logger hclog.Logger
	// Database: a new folder gets its log in raft.db, where released versions find it.
	Database bool
}

var _ Disk = (*Folder)(nil)

// Open implements [Disk].
func (f *Folder) Open() (*Stores, error) {
	s, err := f.open()
	if err != nil {
		return nil, fmt.Errorf("data folder %s: %w", f.Path, err)
	}
	return s, nil
}

func (f *Folder) open() (*Stores, error) {
	if err := os.MkdirAll(f.Path, 0o755); err != nil {
		return nil, fmt.Errorf("it cannot be created: %w", cause(err))
	}
	identity, err := f.check()
	if err != nil {
		return nil, err
	}
	bolt, err := f.openLogFile()
	if err != nil {
		return nil, err
	}
	// Who had the folder open until now may have given it its identity.
	if latest, err := readIdentity(f.path(identityFile)); err == nil {
		identity = latest
	}
	if f.Database && identity.Version == inSegments {
		f.Logger.Warn("the log stays in segments: --log-store is for new data folders only", "folder", f.Path)
	}
	state, err := f.openState(f.version(identity), bolt)
	if err != nil {
		return nil, err
	}
	s, err := f.stores(state, identity)
	if err != nil {
		state.Close()
		return nil, err
	}
	return s, nil
}

// version returns that of a folder with this identity.
func (f *Folder) version(id Identity) int {
	switch {
	case id.Version != 0:
		return id.Version
	case f.Database:
		return inDatabase
	}
	return inSegments
}

func (f *Folder) stores(state *raftState, identity Identity) (*Stores, error) {
	if err := f.removeUnfinishedSnapshots(); err != nil {
		return nil, fmt.Errorf("an unfinished snapshot cannot be removed: %w", cause(err))
	}
	if err := f.makePrivate(snapshotsDir); err != nil {
		return nil, err
	}
	// A process that was killed just after it renamed a snapshot has not made the name durable, and
	// this process may delete the entries that the snapshot covers.
	if err := syncFolder(f.path(snapshotsDir)); err != nil {
		return nil, fmt.Errorf("flush %s: %w", snapshotsDir, cause(err))
	}
	snapshots, err := raft.NewFileSnapshotStoreWithLogger(f.Path, snapshotsKept, f.Logger.Named("snapshots"))
	if err != nil {
		return nil, fmt.Errorf("%s cannot be used: %w", snapshotsDir, cause(err))
	}
	opened, err := os.Stat(f.path(logFile))
	if err != nil {
		return nil, fmt.Errorf("%s cannot be looked at: %w", logFile, cause(err))
	}
	return &Stores{
		Name: "data folder " + f.Path,
		Log:  state, Stable: state.bolt, Snapshots: snapshotFiles{snapshots, f.path(snapshotsDir)},
		Identity: identity,
		Save: func(id Identity) error {
			id.Version = f.version(identity)
			return f.saveIdentity(id)
		},
		Missing: func() error { return cmp.Or(f.missing(opened), state.missing()) },
		Close:   state.Close,
	}, nil
}

// makePrivate makes a folder in this one, if it is not there. The files in it can be read by
// everybody, and have what clients need a key for.
func (f *Folder) makePrivate(name string) error {
	if err := os.Mkdir(f.path(name), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s cannot be created: %w", name, cause(err))
	}
	return syncFolder(f.Path)
}

// missing fails if the log is no longer the file that was opened. It ignores other errors: a
// disk that fails is noticed when it is written to.
func (f *Folder) missing(opened fs.FileInfo) error {
	now, err := os.Stat(f.path(logFile))
	if errors.Is(err, fs.ErrNotExist) || err == nil && !os.SameFile(opened, now) {
		return fmt.Errorf(errMissing, logFile)
	}
	return nil
}

const errMissing = "%s was deleted, moved or replaced while this node ran; it stops, because what it writes would be lost"

func (f *Folder) path(name string) string { return filepath.Join(f.Path, name) }

// readIdentity returns an empty identity and fs.ErrNotExist if there is none.
func readIdentity(path string) (Identity, error) {
	var id Identity
	data, err := os.ReadFile(path)
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return id, fs.ErrNotExist
		}
		return id, fmt.Errorf("%s cannot be read: %w", identityFile, cause(err))
	}
	if err := json.Unmarshal(data, &id); err != nil || id.ID == "" || id.Incarnation == "" {
		return id, fmt.Errorf("%s is damaged (%d bytes)", identityFile, len(data))
	}
	if id.Version != inDatabase && id.Version != inSegments {
		return id, fmt.Errorf("%s has version %d, this version of leasehold knows %d and %d", identityFile, id.Version, inDatabase, inSegments)
	}
	return id, nil
}

// saveIdentity replaces the file in one step: a crash leaves the old or the new.
func (f *Folder) saveIdentity(id Identity) error {
	data, err := json.MarshalIndent(id, "", "  ")
	if err != nil {
		return err
	}
	if err := f.replace(identityFile, append(data, '\n')); err != nil {
		return fmt.Errorf("%s cannot be saved: %w", identityFile, cause(err))
	}
	return nil
}

func (f *Folder) replace(name string, data []byte) error {
	return ReplaceFile(f.path(name), func(file *os.File) error {
		_, err := file.Write(data)
		return err
	})
}

// ReplaceFile replaces a file by one that fill writes. It is renamed once it is on the disk, so
// a crash or an error leaves the file that was there before.
func ReplaceFile(path string, fill func(*os.File) error) error {
	tmp, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
	if err != nil {
		return err
	}
	defer os.Remove(tmp.Name())
	if err := errors.Join(fill(tmp), tmp.Sync(), tmp.Close()); err != nil {
		return err
	}
	if err := os.Rename(tmp.Name(), path); err != nil {
		return err
	}
	return syncFolder(filepath.Dir(path))
}

// cause strips the path from an error of package os, since our messages name the file.
func cause(err error) error {
	var path *fs.PathError
	if errors.As(err, &path) {
		return path.Err
	}
	return err
}
