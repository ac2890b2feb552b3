package disk

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"leasehold/internal/oserr"
)

// Contents describes a data directory, as returned by [Folder.Read].
type Contents struct {
	Identity Identity
	// InUse is true if a process has the directory open. Only that process can then read the log,
	// and Term, Vote and VoteTerm are empty.
	InUse    bool
	Term     uint64 // the latest term that the node has seen
	Vote     string // the candidate for which the node last voted
	VoteTerm uint64 // the term of that vote
	// Damage is the damage for which [Folder.Open] would refuse the directory although its log can be
	// read. It is nil if there is none, or if the directory is in use.
	Damage error
}

// Read reads the data directory without changing it, and passes the log to readLog. It does not
// call readLog if there is no log or if another process has the directory open.
func (f *Folder) Read(readLog func(raft.LogStore) error) (Contents, error) {
	identity, err := readIdentity(f.path(identityFile))
	if errors.Is(err, fs.ErrNotExist) {
		if err = f.checkEmpty(); !oserr.IsDamage(err) || !f.hasRaftFiles() {
			return Contents{}, fmt.Errorf("%s is not the data directory of a node: %s is missing", f.Path, identityFile)
		}
	}
	if err != nil {
		return Contents{}, fmt.Errorf("data directory %s: %w", f.Path, err)
	}
	c := Contents{Identity: identity}
	if err := f.readContents(&c, readLog); err != nil {
		return c, fmt.Errorf("data directory %s: %w", f.Path, err)
	}
	return c, nil
}

func (f *Folder) readContents(c *Contents, readLog func(raft.LogStore) error) error {
	state, err := f.readState(c.Identity.Version)
	if errors.Is(err, errInUse) {
		c.InUse = true
		return nil
	}
	if errors.Is(err, fs.ErrNotExist) {
		return f.checkWithoutDatabase(c.Identity)
	}
	if err != nil {
		return err
	}
	defer state.Close()
	term, err := state.readUint64(termKey)
	voteTerm, voteErr := state.readUint64(voteTermKey)
	if err := cmp.Or(err, voteErr); err != nil {
		return err
	}
	c.Term, c.VoteTerm = term, voteTerm
	if vote, err := state.bolt.Get([]byte(voteKey)); err == nil {
		c.Vote = string(vote)
	}
	if err := f.checkState(c.Identity, state); oserr.IsDamage(err) {
		c.Damage = err
	} else if err != nil {
		return err
	}
	if err := readLog(state); err != nil {
		return cmp.Or(c.Damage, err)
	}
	return nil
}

// SnapshotFile describes a snapshot in a data directory.
type SnapshotFile struct {
	Path        string // relative to the data directory
	Index, Term uint64
	Size        int64 // size of the state in bytes
	Err         error // the damage of the snapshot, or nil
}

// ReadSnapshots reads the snapshots, newest first, and passes the state in each snapshot to
// readState. It opens the files directly, because Raft's snapshot store would write a test file
// into the directory.
func (f *Folder) ReadSnapshots(readState func(SnapshotFile, io.Reader) error) ([]SnapshotFile, error) {
	names, err := f.snapshotNames("")
	var files []SnapshotFile
	for _, name := range names {
		file := f.readSnapshot(filepath.Join(snapshotsDir, name), readState)
		if errors.Is(file.Err, fs.ErrNotExist) && f.isReplaced(name) {
			continue
		}
		if file.Err != nil {
			if err := oserr.Unusable(file.Path, file.Err); !oserr.IsDamage(err) {
				return nil, err // The caller would take file.Err for damage.
			}
		}
		files = append(files, file)
	}
	return files, err
}

// isReplaced reports whether newer snapshots have replaced the named snapshot, in which case the
// running node is deleting it or has deleted it.
func (f *Folder) isReplaced(name string) bool {
	names, err := f.snapshotNames("")
	return err == nil && !slices.Contains(names[:min(snapshotsKept, len(names))], name)
}

func (f *Folder) readSnapshot(path string, readState func(SnapshotFile, io.Reader) error) SnapshotFile {
	file := SnapshotFile{Path: path}
	meta, err := f.readSnapshotMeta(path)
	if err != nil {
		file.Err = err
		return file
	}
	file.Index, file.Term, file.Size = meta.Index, meta.Term, meta.Size
	state, err := os.Open(filepath.Join(f.path(path), stateFile))
	if err != nil {
		file.Err = fmt.Errorf("%s: %w", stateFile, cause(err))
		return file
	}
	defer state.Close()
	file.Err = readState(file, state)
	return file
}
