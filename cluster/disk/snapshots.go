package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

var snapshotName = regexp.MustCompile(`^[0-9]+-[0-9]+-[0-9]+$`)

// checkSnapshots verifies every snapshot and returns the metadata of the newest. Without this
// check, Raft would skip a damaged snapshot and start from an older one, even if the log no longer
// has the entries between the two.
func (f *Folder) checkSnapshots() (newest raft.SnapshotMeta, err error) {
	names, err := f.snapshotNames("")
	if err != nil || len(names) == 0 {
		return newest, err
	}
	// This store does not log: the caller reports the error.
	store, err := raft.NewFileSnapshotStoreWithLogger(f.Path, snapshotsKept, hclog.NewNullLogger())
	if err != nil {
		return newest, fmt.Errorf("open %s: %w", snapshotsDir, cause(err))
	}
	for i, name := range names {
		if i >= snapshotsKept && f.partlyDeleted(name) {
			continue
		}
		meta, state, err := store.Open(name)
		if err == nil {
			state.Close() // Open has read the whole state and verified its checksum
			// The metadata has no checksum, but the snapshot's name repeats the term and index.
			if meta.ID != name || !strings.HasPrefix(name, fmt.Sprintf("%d-%d-", meta.Term, meta.Index)) {
				err = fmt.Errorf("meta.json does not match the snapshot's name: it has ID %s, term %d and index %d", meta.ID, meta.Term, meta.Index)
			} else if meta.Version < raft.SnapshotVersionMin || meta.Version > raft.SnapshotVersionMax {
				err = fmt.Errorf("meta.json has the unsupported version %d", meta.Version)
			}
		}
		if err != nil {
			return newest, fmt.Errorf("snapshot %s is damaged: %w", filepath.Join(snapshotsDir, name), cause(err))
		}
		if meta.Index > newest.Index {
			newest = *meta
		}
	}
	return newest, nil
}

// partlyDeleted reports whether a file of the snapshot is missing. This is not damage if two newer
// snapshots exist: the process crashed while it was deleting this snapshot.
func (f *Folder) partlyDeleted(name string) bool {
	return slices.ContainsFunc([]string{"meta.json", "state.bin"}, func(file string) bool {
		_, err := os.Stat(filepath.Join(f.path(snapshotsDir), name, file))
		return errors.Is(err, fs.ErrNotExist)
	})
}

// removeUnfinishedSnapshots removes the snapshots that the previous process was writing or deleting
// when it exited. checkSnapshots has verified all other snapshots.
func (f *Folder) removeUnfinishedSnapshots() error {
	unfinished, err := f.snapshotNames(".tmp")
	for _, name := range unfinished {
		err = errors.Join(err, os.RemoveAll(filepath.Join(f.path(snapshotsDir), name+".tmp")))
	}
	return errors.Join(err, f.removePartlyDeletedSnapshots())
}

func (f *Folder) removePartlyDeletedSnapshots() error {
	names, err := f.snapshotNames("")
	for i, name := range names {
		if i >= snapshotsKept && f.partlyDeleted(name) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(f.path(snapshotsDir), name)))
		}
	}
	return err
}

// snapshotFiles wraps Raft's snapshot store to clean up after a failed snapshot. When the disk
// fills up during a snapshot, Raft leaves the partial file behind. No space would then be left for
// the log, and the node would stop.
type snapshotFiles struct {
	raft.SnapshotStore
	folder *Folder
}

// List returns only the newest snapshot. If Raft cannot open that snapshot when it starts, it would
// otherwise continue with an older one, although the log may lack the entries between the two.
func (s snapshotFiles) List() ([]*raft.SnapshotMeta, error) {
	kept, err := s.SnapshotStore.List()
	return kept[:min(len(kept), 1)], err
}

func (s snapshotFiles) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, configIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(v, index, term, c, configIndex, trans)
	if err != nil {
		return nil, err
	}
	file := &snapshotFile{sink, s.folder, filepath.Join(s.folder.path(snapshotsDir), sink.ID()+".tmp")}
	// Raft has just created both files of the snapshot. It fsyncs their content, but not their names.
	if err := syncDir(file.unfinished); err != nil {
		return nil, errors.Join(err, file.Cancel())
	}
	return file, nil
}

type snapshotFile struct {
	raft.SnapshotSink
	folder     *Folder
	unfinished string // the directory of the snapshot until it is complete
}

func (s *snapshotFile) Close() error {
	return s.folder.finishSnapshot(s.ID(), s.removeOnError(s.SnapshotSink.Close()))
}

func (s *snapshotFile) Cancel() error { return s.removeOnError(s.SnapshotSink.Cancel()) }

// removeOnError frees the disk space of a failed snapshot. It truncates the file first, because
// Raft may have left the file open, and deleting an open file frees no space.
func (s *snapshotFile) removeOnError(err error) error {
	if err != nil {
		os.Truncate(filepath.Join(s.unfinished, "state.bin"), 0)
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
