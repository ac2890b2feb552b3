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

// checkSnapshots reads every snapshot and returns the metadata of the newest. Raft by itself
// would skip a damaged one and start with an older state, even if the log no longer has the
// entries between.
func (f *Folder) checkSnapshots() (newest raft.SnapshotMeta, err error) {
	names, err := f.snapshotNames("")
	if err != nil || len(names) == 0 {
		return newest, err
	}
	// This store does not log: the caller reports the error.
	store, err := raft.NewFileSnapshotStoreWithLogger(f.Path, snapshotsKept, hclog.NewNullLogger())
	if err != nil {
		return newest, fmt.Errorf("%s cannot be used: %w", snapshotsDir, cause(err))
	}
	for i, name := range names {
		if i >= snapshotsKept && f.partlyDeleted(name) {
			continue
		}
		meta, state, err := store.Open(name)
		if err == nil {
			state.Close() // Open has read all of it and compared the checksum
			// The metadata has no checksum, but the name of the snapshot repeats it.
			if meta.ID != name || !strings.HasPrefix(name, fmt.Sprintf("%d-%d-", meta.Term, meta.Index)) {
				err = fmt.Errorf("its meta.json says that it is %s, of term %d up to index %d", meta.ID, meta.Term, meta.Index)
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

// partlyDeleted reports whether a file of the snapshot is missing. If there are two newer
// snapshots, that is no damage: a process ended while it deleted this one.
func (f *Folder) partlyDeleted(name string) bool {
	return slices.ContainsFunc([]string{"meta.json", "state.bin"}, func(file string) bool {
		_, err := os.Stat(filepath.Join(f.path(snapshotsDir), name, file))
		return errors.Is(err, fs.ErrNotExist)
	})
}

// removeUnfinishedSnapshots removes the snapshots that a process was writing or deleting when
// it ended. All others have been checked.
func (f *Folder) removeUnfinishedSnapshots() error {
	unfinished, err := f.snapshotNames(".tmp")
	for i := range unfinished {
		unfinished[i] += ".tmp"
	}
	names, namesErr := f.snapshotNames("")
	unfinished = append(unfinished, slices.DeleteFunc(names, func(name string) bool { return !f.partlyDeleted(name) })...)
	err = errors.Join(err, namesErr)
	for _, name := range unfinished {
		err = errors.Join(err, os.RemoveAll(filepath.Join(f.path(snapshotsDir), name)))
	}
	return err
}

// snapshotFiles are those of Raft, which leaves what it has written of a snapshot for which there
// was no room. Then there would be none for the log either, and the node would stop.
type snapshotFiles struct {
	raft.SnapshotStore
	path string
}

func (s snapshotFiles) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, configIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(v, index, term, c, configIndex, trans)
	if err != nil {
		return nil, err
	}
	return &snapshotFile{sink, filepath.Join(s.path, sink.ID()+".tmp")}, nil
}

type snapshotFile struct {
	raft.SnapshotSink
	unfinished string // its folder until it is complete
}

func (s *snapshotFile) Close() error { return s.removeOnError(s.SnapshotSink.Close()) }

func (s *snapshotFile) Cancel() error { return s.removeOnError(s.SnapshotSink.Cancel()) }

// removeOnError frees the room of a snapshot that failed. Raft may have left its file open, so that to
// delete it would not be enough.
func (s *snapshotFile) removeOnError(err error) error {
	if err != nil {
		os.Truncate(filepath.Join(s.unfinished, "state.bin"), 0)
		os.RemoveAll(s.unfinished)
	}
	return err
}

// snapshotNames lists the snapshots whose folder names have that ending, the newest first. The
// names come without it.
func (f *Folder) snapshotNames(ending string) ([]string, error) {
	entries, err := os.ReadDir(f.path(snapshotsDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s cannot be read: %w", snapshotsDir, cause(err))
	}
	var names []string
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), ending); ok && e.IsDir() && snapshotName.MatchString(name) {
			names = append(names, name)
		}
	}
	slices.SortFunc(names, func(a, b string) int { return slices.Compare(numbersIn(b), numbersIn(a)) })
	return names, nil
}

// numbersIn returns the numbers in the name of a snapshot: its term, its index, and the time
// at which it was taken.
func numbersIn(name string) (all []uint64) {
	for part := range strings.SplitSeq(name, "-") {
		n, _ := strconv.ParseUint(part, 10, 64) // the name has been matched
		all = append(all, n)
	}
	return all
}
