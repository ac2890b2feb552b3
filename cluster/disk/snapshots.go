package disk

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"leasehold/internal/dirsync"
	"leasehold/internal/oserr"
)

// snapshotPattern matches a term, an index and a time in milliseconds, but no date such as 2026-12-31.
const snapshotPattern = `[0-9]+-[0-9]+-[0-9]{5,}`

var snapshotName = regexp.MustCompile(`^` + snapshotPattern + `$`)

// The files of a snapshot.
const (
	metaFile  = "meta.json"
	stateFile = "state.bin"
)

// openSnapshotStore returns Raft's store, which must only create and open snapshots. It takes every directory
// with a meta.json for a snapshot, so a copy would make it list or delete the wrong snapshot. It is therefore
// told to keep all snapshots, and snapshotFiles does the listing and deleting.
func (f *Folder) openSnapshotStore() (raft.SnapshotStore, error) {
	store, err := raft.NewFileSnapshotStoreWithLogger(f.Path, math.MaxInt, withoutWarnings{f.Logger.Named("snapshots")})
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", snapshotsDir, cause(err))
	}
	return store, nil
}

// withoutWarnings drops the warnings of Raft's store, which are all about directories that it skips.
type withoutWarnings struct{ hclog.Logger }

func (withoutWarnings) Warn(string, ...any) {}

// checkSnapshots verifies every snapshot and returns the metadata of the newest. Without this
// check, Raft would skip a damaged snapshot and start from an older one, even if the log no longer
// has the entries between the two.
func (f *Folder) checkSnapshots() (newest raft.SnapshotMeta, err error) {
	names, err := f.snapshotNames("")
	if err != nil {
		return newest, err
	}
	for i, name := range names {
		if i >= snapshotsKept && f.partlyDeleted(name) {
			continue
		}
		meta, err := f.checkSnapshot(name)
		if err != nil {
			return newest, oserr.Unusable("snapshot "+filepath.Join(snapshotsDir, name), err)
		}
		if meta.Index > newest.Index {
			newest = meta.SnapshotMeta
		}
	}
	return newest, nil
}

// checkSnapshot verifies one snapshot. It does not use Raft's store, which writes a test file into the
// directory.
func (f *Folder) checkSnapshot(name string) (storedMeta, error) {
	path := filepath.Join(snapshotsDir, name)
	meta, err := f.readSnapshotMeta(path)
	if err != nil {
		return meta, err
	}
	// The metadata has no checksum, but the snapshot's name repeats the term and index.
	if meta.ID != name || !strings.HasPrefix(name, fmt.Sprintf("%d-%d-", meta.Term, meta.Index)) {
		return meta, fmt.Errorf("%s does not match the snapshot's name: it has ID %s, term %d and index %d", metaFile, meta.ID, meta.Term, meta.Index)
	}
	if meta.Version < raft.SnapshotVersionMin || meta.Version > raft.SnapshotVersionMax {
		return meta, fmt.Errorf("%s has the unsupported version %d", metaFile, meta.Version)
	}
	sum := crc64.New(crc64.MakeTable(crc64.ECMA))
	file := f.readSnapshot(path, func(_ SnapshotFile, state io.Reader) error {
		_, err := io.Copy(sum, state)
		return err
	})
	if file.Err == nil && !bytes.Equal(sum.Sum(nil), meta.CRC) {
		return meta, fmt.Errorf("%s does not match the checksum in %s", stateFile, metaFile)
	}
	return meta, file.Err
}

// partlyDeleted reports whether a file of the snapshot is missing. This is not damage if two newer
// snapshots exist: a crash has interrupted the deletion, or a foreign file has kept the directory.
func (f *Folder) partlyDeleted(name string) bool {
	return slices.ContainsFunc([]string{metaFile, stateFile}, func(file string) bool {
		_, err := os.Stat(filepath.Join(f.path(snapshotsDir), name, file))
		return errors.Is(err, fs.ErrNotExist)
	})
}

// removeUnfinishedSnapshots removes the snapshots that the previous process was writing when it exited.
func (f *Folder) removeUnfinishedSnapshots() error {
	unfinished, err := f.snapshotNames(".tmp")
	for _, name := range unfinished {
		err = errors.Join(err, f.removeSnapshot(name+".tmp"))
	}
	return err
}

// removeOldSnapshots deletes every snapshot that has snapshotsKept complete successors. A failure does not
// invalidate a new snapshot, and the next call retries. For example, Windows refuses to delete a snapshot
// that is being sent to a follower.
func (f *Folder) removeOldSnapshots() {
	names, err := f.snapshotNames("")
	complete := 0
	for _, name := range names {
		if complete == snapshotsKept {
			err = errors.Join(err, f.removeSnapshot(name))
		} else if !f.partlyDeleted(name) {
			complete++
		}
	}
	if err != nil {
		f.Logger.Warn("cannot delete an old snapshot; retrying after the next snapshot", "error", err)
	}
}

// removeSnapshot deletes the files of a snapshot, and its directory unless that contains a foreign file.
func (f *Folder) removeSnapshot(name string) error {
	dir := filepath.Join(f.path(snapshotsDir), name)
	for _, file := range []string{metaFile, stateFile} {
		if err := os.Remove(filepath.Join(dir, file)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	_ = os.Remove(dir) // a directory that remains counts as partly deleted
	return nil
}

// storedMeta is the content of meta.json, as Raft's store writes it.
type storedMeta struct {
	raft.SnapshotMeta
	CRC []byte // CRC-64 of state.bin
}

// readSnapshotMeta reads the metadata of the snapshot at a path relative to the data directory. Like
// Raft's store, it ignores any bytes after the JSON object.
func (f *Folder) readSnapshotMeta(path string) (meta storedMeta, err error) {
	data, err := os.ReadFile(filepath.Join(f.path(path), metaFile))
	if err == nil {
		err = json.NewDecoder(bytes.NewReader(data)).Decode(&meta)
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = errors.New("unexpected end of JSON input")
	}
	if err != nil {
		return meta, fmt.Errorf("%s: %w", metaFile, cause(err))
	}
	return meta, nil
}

// newestSnapshot returns the metadata of the newest snapshot, or nil if there is no snapshot.
func (f *Folder) newestSnapshot() (*raft.SnapshotMeta, error) {
	names, err := f.snapshotNames("")
	for _, name := range names {
		path := filepath.Join(snapshotsDir, name)
		meta, err := f.readSnapshotMeta(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue // Another goroutine has deleted it. At a start, checkSnapshots has ruled this out.
		}
		if err != nil {
			return nil, oserr.Unusable("snapshot "+path, err)
		}
		return &meta.SnapshotMeta, nil
	}
	return nil, err
}

// snapshotFiles adds listing and deletion to Raft's store. It also cleans up after a failed snapshot. When
// the disk fills up during a snapshot, Raft leaves the partial file behind. No space would then be left for
// the log, and the node would stop.
type snapshotFiles struct {
	raft.SnapshotStore
	folder *Folder
	record *snapshotRecord
}

// List returns only the newest snapshot. If Raft cannot open that snapshot when it starts, it would
// otherwise continue with an older one, although the log may lack the entries between the two.
func (s snapshotFiles) List() ([]*raft.SnapshotMeta, error) {
	newest, err := s.folder.newestSnapshot()
	if newest == nil {
		return nil, err
	}
	return []*raft.SnapshotMeta{newest}, nil
}

func (s snapshotFiles) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, configIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(v, index, term, c, configIndex, trans)
	if err != nil {
		return nil, err
	}
	file := &snapshotFile{sink, s.folder, s.record, filepath.Join(s.folder.path(snapshotsDir), sink.ID()+".tmp")}
	// Raft has just created both files of the snapshot. It fsyncs their content, but not their names.
	if err := dirsync.Flush(file.unfinished); err != nil {
		return nil, errors.Join(err, file.Cancel())
	}
	return file, nil
}

type snapshotFile struct {
	raft.SnapshotSink
	folder     *Folder
	record     *snapshotRecord
	unfinished string // the directory of the snapshot until it is complete
}

// Close makes the snapshot durable, and only then deletes older snapshots.
func (s *snapshotFile) Close() error {
	if err := s.removeOnError(s.SnapshotSink.Close()); err != nil {
		return err
	}
	return s.folder.settleSnapshots(s.record)
}

func (s *snapshotFile) Cancel() error { return s.removeOnError(s.SnapshotSink.Cancel()) }

// removeOnError frees the disk space of a failed snapshot. It truncates the file first, because
// Raft may have left the file open, and deleting an open file frees no space.
func (s *snapshotFile) removeOnError(err error) error {
	if err != nil {
		os.Truncate(filepath.Join(s.unfinished, stateFile), 0)
		os.RemoveAll(s.unfinished)
	}
	return err
}

// snapshotNames lists the snapshots whose directory names have the given suffix, newest first. The
// returned names do not include the suffix.
func (f *Folder) snapshotNames(suffix string) ([]string, error) {
	entries, err := os.ReadDir(f.path(snapshotsDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read %s: %w", snapshotsDir, cause(err))
	}
	var names []string
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), suffix); ok && e.IsDir() && snapshotName.MatchString(name) {
			names = append(names, name)
		}
	}
	slices.SortFunc(names, func(a, b string) int { return slices.Compare(parseSnapshotName(b), parseSnapshotName(a)) })
	return names, nil
}

// parseSnapshotName returns the three numbers in the name of a snapshot: its term, its index, and
// the time at which it was taken.
func parseSnapshotName(name string) (all []uint64) {
	for part := range strings.SplitSeq(name, "-") {
		n, _ := strconv.ParseUint(part, 10, 64) // the name matches snapshotName
		all = append(all, n)
	}
	return all
}
