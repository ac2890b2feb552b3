package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// segment returns the name of the only segment in a data folder.
func segment(t *testing.T, path string) string {
	t.Helper()
	all, err := filepath.Glob(filepath.Join(path, "log", "*.wal"))
	if err != nil || len(all) != 1 {
		t.Fatal(all, err)
	}
	return filepath.Join("log", filepath.Base(all[0]))
}

// inSegment passes the segment through f.
func inSegment(f func([]byte) []byte) func(*testing.T, string) {
	return func(t *testing.T, path string) {
		t.Helper()
		edit(segment(t, path), f)(t, path)
	}
}

// endOfLog returns where the filler of a segment begins.
func endOfLog(b []byte) int {
	return (strings.Index(string(b), strings.Repeat("\xF6", 16)) + 7) / 8 * 8
}

// The same as for raft.db holds for a log in segments, down to the last byte of the last write.
func TestServe_DamagedSegment_Refuses(t *testing.T) {
	t.Parallel()
	u := useOnce(t, 40)
	u.serves(t, u.copy(t))
	for _, d := range []damage{
		{"one wrong byte", inSegment(garbage(1000, 1)), ".wal is damaged"},
		{"one wrong byte in the last write", inSegment(func(b []byte) []byte {
			return garbage(endOfLog(b)-60, 1)(b)
		}), ".wal is damaged"},
		{"start zeroed", inSegment(func(b []byte) []byte { return append(make([]byte, 512), b[512:]...) }), ".wal is damaged"},
		{"cut to half", inSegment(half), ".wal is damaged"},
		{"cut to nothing", inSegment(cut(0)), ".wal is damaged"},
		{"removed", func(t *testing.T, path string) { remove(segment(t, path))(t, path) }, ".wal is missing"},
		{"all removed", remove("log"), ".wal is missing"},
		{"raft.db removed", remove("raft.db"), "raft.db is missing"},
	} {
		d.check(t, u)
	}
}

// A write that a power cut has torn is removed: nobody was told that it had succeeded.
func TestServe_TornWrite_Serves(t *testing.T) {
	t.Parallel()
	u := useOnce(t, 40)
	path := u.copy(t)
	inSegment(func(b []byte) []byte {
		b = slices.Clone(b)
		const header = 32
		copy(b[endOfLog(b):], b[header:header+40]) // the first part of an entry
		return b
	})(t, path)
	if info, err := os.Stat(filepath.Join(path, segment(t, path))); err != nil || info.Size() == 0 {
		t.Fatal(info, err)
	}
	u.serves(t, path)
}
