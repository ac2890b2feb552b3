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

	"leasehold/internal/dirsync"
	"leasehold/internal/oserr"
	"leasehold/internal/replace"
)

// A data directory contains:
//
//	node.json    the Identity of the node that owns the directory
//	raft.db      Raft's term and vote, and a record of the other files (a bbolt database);
//	             in format version 1 also the log
//	log/         Raft's log in format version 2 (package segments)
//	snapshots/   the two latest snapshots
const (
	identityFile  = "node.json"
	databaseFile  = "raft.db"
	segmentsDir   = "log"
	snapshotsDir  = "snapshots"
	snapshotsKept = 2
	// segmentSize is the size of a segment in bytes. Compaction frees space in whole segments.
	segmentSize = 1 << 20
)

// The format versions of a data directory, as recorded in node.json. An existing directory keeps
// the format of its log.
const (
	versionDatabase = 1 // the log is in raft.db
	versionSegments = 2 // the log is in segment files
	versionLevels   = 3 // node.json has a level, and names the format of the log separately
)

// storedIdentity is the content of node.json. Older versions ignore the fields that they do not know,
// but refuse an unknown version. So an identity with a level is stored as versionLevels, and the
// format of its log moves to LogVersion.
type storedIdentity struct {
	Identity
	LogVersion int `json:"log_version,omitempty"`
}

// The keys under which Raft stores its term and vote in raft.db.
const (
	termKey     = "CurrentTerm"
	voteTermKey = "LastVoteTerm"
	voteKey     = "LastVoteCand"
)

// Folder is a [Disk] that is stored in a directory of the file system, the data directory.
type Folder struct {
	Path   string
	Logger hclog.Logger
	// Database selects the format of a new data directory. If it is true, the log is stored in
	// raft.db instead of in segments. It has no effect on an existing directory.
	Database bool
}

var _ Disk = (*Folder)(nil)

// Open implements [Disk].
func (f *Folder) Open() (*Stores, error) {
	s, err := f.open()
	if err != nil {
		return nil, fmt.Errorf("data directory %s: %w", f.Path, err)
	}
	return s, nil
}

func (f *Folder) open() (*Stores, error) {
	if err := os.MkdirAll(f.Path, 0o755); err != nil {
		return nil, fmt.Errorf("create the directory: %w", cause(err))
	}
	f.warnOfCopies() // A copy may explain why the check fails.
	identity, err := f.check()
	if err != nil {
		return nil, err
	}
	if identity.ID == "" {
		if err := dirsync.FlushAncestors(f.Path); err != nil {
			return nil, fmt.Errorf("fsync the parent directories: %w", err)
		}
	}
	bolt, err := f.openDatabase()
	if err != nil {
		return nil, err
	}
	// Another process may have saved an identity between the check and the moment at which this
	// process got the lock.
	if latest, err := readIdentity(f.path(identityFile)); err == nil {
		identity = latest
	}
	if f.Database && identity.Version == versionSegments {
		f.Logger.Warn("the log stays in segments: --log-store applies only to new data directories", "folder", f.Path)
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

// version returns the format version of a data directory with the given identity.
func (f *Folder) version(id Identity) int {
	switch {
	case id.Version != 0:
		return id.Version
	case f.Database:
		return versionDatabase
	}
	return versionSegments
}

func (f *Folder) stores(state *raftState, identity Identity) (*Stores, error) {
	if err := f.makePrivate(snapshotsDir); err != nil {
		return nil, err
	}
	if err := f.removeUnfinishedSnapshots(); err != nil {
		return nil, fmt.Errorf("remove unfinished snapshots: %w", cause(err))
	}
	// The previous process may have been killed just after it renamed a snapshot, or may have been an
	// older version that keeps no record.
	record := &snapshotRecord{stable: state.bolt}
	if err := f.settleSnapshots(record); err != nil {
		return nil, err
	}
	snapshots, err := f.openSnapshotStore()
	if err != nil {
		return nil, err
	}
	opened, err := os.Stat(f.path(databaseFile))
	if err != nil {
		return nil, fmt.Errorf("stat %s: %w", databaseFile, cause(err))
	}
	return &Stores{
		Name: "data directory " + f.Path,
		Log:  state, Stable: state.bolt, Snapshots: snapshotFiles{snapshots, f, record},
		Identity: identity,
		Save: func(id Identity) error {
			id.Version = f.version(identity)
			return f.saveIdentity(id)
		},
		Missing: func() error { return cmp.Or(f.missing(opened), state.missing()) },
		Close:   state.Close,
		record:  record,
	}, nil
}

// makePrivate creates a subdirectory that only its owner can access, unless it already exists. The
// libraries create world-readable files in it. Other users of the machine could otherwise read the
// cluster's state from those files, without an API key.
func (f *Folder) makePrivate(name string) error {
	if err := os.Mkdir(f.path(name), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("create %s: %w", name, cause(err))
	}
	return dirsync.Flush(f.Path)
}

// missing returns an error if raft.db is no longer the file that was opened. It ignores other
// errors, because a failing disk is detected by the next write.
func (f *Folder) missing(opened fs.FileInfo) error {
	now, err := os.Stat(f.path(databaseFile))
	if errors.Is(err, fs.ErrNotExist) || err == nil && !os.SameFile(opened, now) {
		return fmt.Errorf(missingFormat, databaseFile)
	}
	return nil
}

const missingFormat = "%s was deleted, moved or replaced while this node was running; the node stops because further writes would be lost"

func (f *Folder) path(name string) string { return filepath.Join(f.Path, name) }

// readIdentity reads node.json. If the file does not exist, it returns an empty identity and
// fs.ErrNotExist.
func readIdentity(path string) (Identity, error) {
	var stored storedIdentity
	data, err := os.ReadFile(path)
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return Identity{}, fs.ErrNotExist
		}
		return Identity{}, fmt.Errorf("read %s: %w", identityFile, cause(err))
	}
	err = json.Unmarshal(data, &stored)
	id := stored.Identity
	if err != nil || id.ID == "" || id.Incarnation == "" {
		return id, oserr.Damagef("%s is damaged (%d bytes)", identityFile, len(data))
	}
	if id.Version > versionLevels {
		return id, fmt.Errorf("%s has format version %d, but this version of leasehold supports only %d to %d", identityFile, id.Version, versionDatabase, versionLevels)
	}
	if id.Version == versionLevels {
		id.Version = stored.LogVersion
	}
	if id.Version < versionDatabase {
		return id, oserr.Damagef("%s is damaged: it does not name the format of the log", identityFile)
	}
	if id.Version > versionSegments {
		return id, fmt.Errorf("%s has log_version %d, but this version of leasehold supports only %d and %d", identityFile, id.Version, versionDatabase, versionSegments)
	}
	return id, nil
}

// saveIdentity replaces node.json atomically: a crash leaves either the old or the new identity.
func (f *Folder) saveIdentity(id Identity) error {
	stored := storedIdentity{Identity: id}
	if id.Level != 0 {
		stored.Version, stored.LogVersion = versionLevels, id.Version
	}
	data, err := json.MarshalIndent(stored, "", "  ")
	if err != nil {
		return err
	}
	err = ReplaceFile(f.path(identityFile), func(file *os.File) error {
		_, err := file.Write(append(data, '\n'))
		return err
	})
	if err != nil {
		return fmt.Errorf("save %s: %w", identityFile, cause(err))
	}
	return nil
}

// ReplaceFile atomically replaces the file at path with the content that fill writes. It writes and
// fsyncs a temporary file and then renames it, so a crash or an error never leaves a partial file
// at path. The new file keeps the owner, group and permissions of the previous file.
func ReplaceFile(path string, fill func(*os.File) error) error {
	if err := replace.File(path, 0o600, fill); err != nil {
		return err
	}
	return dirsync.Flush(filepath.Dir(path))
}

// cause removes the path from an error of package os, because the messages of this package already
// name the file.
func cause(err error) error {
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		return path.Err
	}
	return err
}
