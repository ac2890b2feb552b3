package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// usedFolder returns a data directory with 40 entries and snapshots at the indexes 10 and 20.
func usedFolder(t *testing.T, database bool) *Folder {
	t.Helper()
	f := &Folder{Path: t.TempDir(), Logger: hclog.NewNullLogger(), Database: database}
	s, err := f.Open()
	must(t, err)
	must(t, s.Save(Identity{ID: "n1", Address: "h:1", Incarnation: "i", Formed: true}), s.Stable.SetUint64([]byte(termKey), 1))
	var entries []*raft.Log
	for i := range uint64(40) {
		entries = append(entries, &raft.Log{Index: i + 1, Term: 1})
	}
	must(t, s.Log.StoreLogs(entries), takeSnapshot(s, 10), takeSnapshot(s, 20), s.Close())
	return f
}

// pathsIn lists everything in a directory, including the directory itself.
func pathsIn(t *testing.T, dir string) (files, dirs []string) {
	t.Helper()
	must(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() {
			dirs = append(dirs, path)
		} else {
			files = append(files, path)
		}
		return err
	}))
	return files, dirs
}

// useAndListWarnings opens the directory, checks its contents, and replaces both snapshots.
func useAndListWarnings(t *testing.T, f *Folder) string {
	t.Helper()
	var logged strings.Builder
	f.Logger = hclog.New(&hclog.LoggerOptions{Output: &logged, Level: hclog.Warn})
	s, err := f.Open()
	must(t, err)
	defer s.Close()
	must(t, s.Log.GetLog(40, new(raft.Log)))
	for _, index := range []uint64{20, 30, 40} {
		if index > 20 {
			must(t, takeSnapshot(s, index))
		}
		if newest, err := s.Snapshots.List(); err != nil || len(newest) != 1 || newest[0].Index != index {
			t.Fatalf("List returned %v, %v, want the snapshot at %d", newest, err, index)
		}
	}
	if _, err := f.checkSnapshots(); err != nil {
		t.Errorf("the snapshots are not intact: %v", err)
	}
	states, _ := filepath.Glob(filepath.Join(f.path(snapshotsDir), "1-[1-4]0-?????????????", stateFile))
	if len(states) != snapshotsKept {
		t.Errorf("the node has kept the snapshots %v, want %d", states, snapshotsKept)
	}
	return logged.String()
}

func mustExist(t *testing.T, paths []string) {
	t.Helper()
	for _, path := range paths {
		if _, err := os.Stat(path); err != nil {
			t.Errorf("a foreign file was deleted: %v", err)
		}
	}
}

func TestFolder_Litter_IsIgnoredAndKept(t *testing.T) {
	for _, database := range []bool{false, true} {
		f := usedFolder(t, database)
		files, dirs := pathsIn(t, f.Path)
		var added []string
		for _, path := range slices.Concat(files, dirs[1:]) {
			added = append(added, filepath.Join(filepath.Dir(path), "._"+filepath.Base(path)))
		}
		for _, dir := range dirs {
			for _, name := range []string{".DS_Store", "desktop.ini", "notes.wal", "@eaDir/meta.json", "2026-12-31/meta.json"} {
				added = append(added, filepath.Join(dir, name))
			}
		}
		for _, path := range added {
			must(t, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte("{}"), 0o644))
		}
		if logged := useAndListWarnings(t, f); logged != "" {
			t.Errorf("the node logged %q, want no warning", logged)
		}
		mustExist(t, added)
		must(t, openFolder(t, f).Missing())
	}
}

func TestFolder_Copies_AreReportedOnceAndKept(t *testing.T) {
	for _, pattern := range []string{"NAME 2.EXT", "NAME.sync-conflict-20260101-120000-ABCDEFG.EXT", "NAME.EXT.bak", "Copy of NAME.EXT", "NAME_conflict.EXT"} {
		f := usedFolder(t, false)
		copyOf := func(path string) string {
			ext := filepath.Ext(path)
			name := strings.NewReplacer("NAME", strings.TrimSuffix(filepath.Base(path), ext), ".EXT", ext).Replace(pattern)
			return filepath.Join(filepath.Dir(path), name)
		}
		files, dirs := pathsIn(t, f.Path)
		var added []string
		for _, path := range dirs[1:] {
			must(t, os.CopyFS(copyOf(path), os.DirFS(path)))
			added = append(added, copyOf(path))
		}
		for _, path := range files {
			must(t, os.Link(path, copyOf(path)))
			added = append(added, copyOf(path))
		}
		logged := useAndListWarnings(t, f)
		if strings.Count(logged, "\n") != 1 {
			t.Errorf("with %s, the node logged %q, want one warning", pattern, logged)
		}
		for _, path := range added {
			if !strings.Contains(logged, filepath.Base(path)) {
				t.Errorf("the warning %q does not name %s", logged, path)
			}
		}
		mustExist(t, added)
	}
}

// A synchronization program may add snapshots that another machine took later.
func TestFolder_CopiesOfLaterSnapshots_DoNotDisplaceTheOwnSnapshots(t *testing.T) {
	f, later := usedFolder(t, false), folderWith(t, 99)
	names, err := later.snapshotNames("")
	must(t, err)
	for _, suffix := range []string{" 2", " 3"} {
		snapshot := os.DirFS(filepath.Join(later.path(snapshotsDir), names[0]))
		must(t, os.CopyFS(filepath.Join(f.path(snapshotsDir), names[0]+suffix), snapshot))
	}
	useAndListWarnings(t, f)
}

func TestFolder_EmptyDirectoriesOfLaterSnapshots_DoNotDisplaceTheOwnSnapshots(t *testing.T) {
	f := usedFolder(t, false)
	s := openFolder(t, f)
	for _, name := range []string{"9-98-1767225600000", "9-99-1767225600000"} {
		must(t, os.Mkdir(filepath.Join(f.path(snapshotsDir), name), 0o755))
	}
	must(t, takeSnapshot(s, 30))
	if newest, err := s.Snapshots.List(); err != nil || len(newest) != 1 || newest[0].Index != 30 {
		t.Errorf("List returned %v, %v, want the snapshot at 30", newest, err)
	}
}

// If the log is empty, only the directory shows that the node once had a newer state.
func TestFolder_OnlyLitterInTheNewestSnapshot_Refuses(t *testing.T) {
	f := folderWith(t, 10)
	_, dirs := pathsIn(t, f.path(snapshotsDir))
	must(t, os.Remove(filepath.Join(dirs[1], metaFile)), os.Rename(filepath.Join(dirs[1], stateFile), filepath.Join(dirs[1], ".DS_Store")))
	if _, err := f.Open(); err == nil || !strings.Contains(err.Error(), "is damaged") {
		t.Errorf("Open returned %v, want a report of damage", err)
	}
}

func TestFolder_OnlyACopyOfASegment_RefusesAndNamesTheSegment(t *testing.T) {
	f := usedFolder(t, false)
	segments, _ := pathsIn(t, f.path(segmentsDir))
	must(t, os.Rename(segments[0], strings.Replace(segments[0], ".wal", " 2.wal", 1)))
	want := filepath.Base(segments[0]) + " is missing"
	if _, err := f.Open(); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("Open returned %v, want %q", err, want)
	}
}

func TestFolder_IsFresh_IgnoresLitterButNoTraceOfData(t *testing.T) {
	for name, want := range map[string]bool{
		"desktop.ini": true, "Thumbs.db": true, "log/.DS_Store": true, "snapshots/desktop.ini": true,
		"node 2.json": false, ".node.json.icloud": false, "snapshots/2-9-1767225600000/desktop.ini": false,
		"log/.00000000000000000001-0000000000000000.wal.icloud": false,
	} {
		f := &Folder{Path: t.TempDir()}
		must(t, os.MkdirAll(filepath.Dir(f.path(name)), 0o755), os.WriteFile(f.path(name), nil, 0o644))
		if got := f.IsFresh(); got != want {
			t.Errorf("a directory with %s is fresh: %v, want %v", name, got, want)
		}
	}
}
