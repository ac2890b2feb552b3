package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"leasehold/internal/oserr"
)

// damage is one way to corrupt a data directory.
type damage struct {
	name string
	do   func(t *testing.T, path string)
	want string // expected in the error message
}

// edit returns a function that replaces the content of a file in the data directory by the result
// of f.
func edit(name string, f func([]byte) []byte) func(*testing.T, string) {
	return func(t *testing.T, path string) {
		t.Helper()
		file := filepath.Join(path, name)
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		after := f(data)
		if string(after) == string(data) && len(data) > 0 {
			t.Fatalf("%s is unchanged, so the test did not damage it", name)
		}
		if err := os.WriteFile(file, after, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func cut(size int) func([]byte) []byte { return func(b []byte) []byte { return b[:size] } }

func half(b []byte) []byte { return b[:len(b)/2] }

func remove(name string) func(*testing.T, string) {
	return func(t *testing.T, path string) {
		t.Helper()
		if err := os.RemoveAll(filepath.Join(path, name)); err != nil {
			t.Fatal(err)
		}
	}
}

// garbage returns a function that corrupts size bytes, starting at the offset at. Every one of
// these bytes changes.
func garbage(at, size int) func([]byte) []byte {
	return func(b []byte) []byte {
		b = append([]byte(nil), b...)
		for i := range size {
			b[at+i] ^= byte(0xa5 + 31*i | 1)
		}
		return b
	}
}

// inNewest applies a damage function to the named file of the newest snapshot.
func inNewest(name string, do func(name string) func(*testing.T, string)) func(*testing.T, string) {
	return func(t *testing.T, path string) {
		t.Helper()
		all := snapshotsIn(t, path)
		rel, err := filepath.Rel(path, all[len(all)-1])
		if err != nil {
			t.Fatal(err)
		}
		do(filepath.Join(rel, name))(t, path)
	}
}

func editing(f func([]byte) []byte) func(string) func(*testing.T, string) {
	return func(name string) func(*testing.T, string) { return edit(name, f) }
}

// freshLog replaces raft.db by an empty log store.
func freshLog(t *testing.T, path string) {
	t.Helper()
	remove("raft.db")(t, path)
	log, err := raftboltdb.NewBoltStore(filepath.Join(path, "raft.db"))
	if err != nil {
		t.Fatal(err)
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
}

// otherDatabase replaces raft.db by a valid bbolt database that is not a Raft log.
func otherDatabase(t *testing.T, path string) {
	t.Helper()
	remove("raft.db")(t, path)
	db, err := bbolt.Open(filepath.Join(path, "raft.db"), 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
}

// usedPage returns the file offset of a leaf page of raft.db that is in use and contains log
// entries.
func usedPage(t *testing.T, path string) int {
	t.Helper()
	db, err := bbolt.Open(filepath.Join(path, "raft.db"), 0o600, &bbolt.Options{ReadOnly: true, PreLoadFreelist: true})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	at := 0
	err = db.View(func(tx *bbolt.Tx) error {
		size := db.Info().PageSize
		logs := tx.Bucket([]byte("logs"))
		for id := 2; ; id++ {
			page, err := tx.Page(id)
			if err != nil || page == nil {
				return err
			}
			// Take the first leaf with at least four items, but prefer the root page of the bucket
			// "logs".
			if page.Type == "leaf" && page.Count >= 4 && (at == 0 || int(logs.Root()) == id) {
				at = id * size
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	if at == 0 {
		t.Fatal("found no page with log entries to damage")
	}
	return at
}

// inUsedPage corrupts size bytes at an offset within a page that contains log entries.
func inUsedPage(at, size int) func(*testing.T, string) {
	return func(t *testing.T, path string) {
		t.Helper()
		edit("raft.db", garbage(usedPage(t, path)+at, size))(t, path)
	}
}

// check damages a copy of the directory. A node must refuse to start on the copy, name it in the
// error, and leave it unchanged.
func (d damage) check(t *testing.T, u usedDir, flags ...string) {
	t.Run(d.name, func(t *testing.T) {
		path := u.copy(t)
		d.do(t, path)
		before := contents(t, path)
		s := startAsync(t, path, u.address, flags...)
		s.expectFailure(t, exitError, d.want)
		if !strings.Contains(s.stderr.String(), path) {
			t.Errorf("the error does not name the directory %s", path)
		}
		before.unchanged(t, path)
		isDamage := !strings.Contains(d.want, "this version of leasehold")
		if strings.HasSuffix(s.stderr.String(), ". "+oserr.Remedy+"\n") != isDamage {
			t.Errorf("the node printed %q, want the remedy only for damage (%v)", s.stderr.String(), isDamage)
		}
		shown, _ := inspect(t, path)
		sameError := shown.code == exitError && strings.HasSuffix(s.stderr.String(), shown.stderr)
		if !sameError && !strings.Contains(shown.stdout, "DAMAGED") {
			t.Errorf("inspect exited with %d and printed %q, want the node's error or a marked snapshot", shown.code, shown.stderr)
		}
	})
}

// inDatabase are flags that make a new node store its log in raft.db.
var inDatabase = []string{"--log-store", "bolt"}

// zeroPage clears a page of raft.db, whose size depends on the machine.
func zeroPage(number int) func([]byte) []byte {
	return func(b []byte) []byte {
		size := os.Getpagesize()
		return slices.Concat(b[:number*size], make([]byte, size), b[(number+1)*size:])
	}
}

var damagedLogs = []damage{
	{"garbage at the start of a used page", inUsedPage(0, 64), "raft.db is damaged"},
	{"garbage in the items of a used page", inUsedPage(16, 64), "raft.db is damaged"},
	{"garbage in the keys and values of a used page", inUsedPage(500, 64), "raft.db is damaged"},
	{"one wrong byte in a value", inUsedPage(500, 1), "raft.db is damaged"},
	{"first page zeroed", edit("raft.db", zeroPage(0)), "raft.db is damaged"},
	{"second page zeroed", edit("raft.db", zeroPage(1)), "raft.db is damaged"},
	{"cut to half", edit("raft.db", half), "raft.db is damaged"},
	{"cut to a page and a half", edit("raft.db", cut(os.Getpagesize()*3/2)), "raft.db is damaged"},
	{"cut to 100 bytes", edit("raft.db", cut(100)), "raft.db is damaged"},
	{"cut to nothing", edit("raft.db", cut(0)), "raft.db is damaged"},
	{"all zeros", edit("raft.db", func(b []byte) []byte { return make([]byte, len(b)) }), "raft.db is damaged"},
	{"replaced by another database", otherDatabase, `raft.db is damaged: bucket "logs" is missing`},
	{"removed", remove("raft.db"), "raft.db is missing"},
	{"replaced by a directory", func(t *testing.T, path string) {
		remove("raft.db")(t, path)
		if err := os.Mkdir(filepath.Join(path, "raft.db"), 0o700); err != nil {
			t.Fatal(err)
		}
	}, "raft.db is not a file"},
}

// A node with a damaged log refuses to start and says why. It leaves the directory unchanged, so
// that an operator can still recover data from it.
func TestServe_DamagedLog_Refuses(t *testing.T) {
	t.Parallel()
	u := newUsedDir(t, 40, inDatabase...)
	u.serves(t, u.copy(t)) // an undamaged copy is accepted
	for _, d := range damagedLogs {
		d.check(t, u)
	}
}

// A damaged log is also refused if the directory has snapshots. The node must not treat a lost log
// as an empty log and start from a snapshot.
func TestServe_DamagedLogBesideSnapshots_Refuses(t *testing.T) {
	t.Parallel()
	u := newUsedDirWithSnapshots(t)
	u.serves(t, u.copy(t), withSnapshots...)
	for _, d := range damagedLogs {
		if strings.Contains(d.name, "used page") || d.name == "one wrong byte in a value" || d.name == "cut to half" {
			continue // the compacted log is too short for this damage, which the previous test covers
		}
		d.check(t, u, withSnapshots...)
	}
}

// The test corrupts 16 bytes at many offsets of raft.db. Each time, the node must either refuse to
// start or have every grant. Some damage is harmless, for example in a free page.
func TestServe_GarbageAnywhereInTheLog_RefusesOrServes(t *testing.T) {
	t.Parallel()
	u := newUsedDir(t, 40, inDatabase...)
	info, err := os.Stat(filepath.Join(u.path, "raft.db"))
	if err != nil {
		t.Fatal(err)
	}
	step, enough := 997, 5
	if testing.Short() {
		step, enough = 4*997, 1
	}
	refusals := 0
	for at := 0; at+16 <= int(info.Size()); at += step {
		path := u.copy(t)
		edit("raft.db", garbage(at, 16))(t, path)
		s := startAsync(t, path, u.address)
		s.until(t, "it serves or ends", func() bool { return s.hasEnded() || strings.Contains(s.stderr.String(), "serving") })
		if s.hasEnded() {
			s.expectFailure(t, exitError, "raft.db is damaged")
			refusals++
			continue
		}
		s.expectGrants(t, u.grants...)
		s.stop(t)
	}
	if refusals < enough {
		t.Errorf("the node refused %d damaged logs, want at least %d for a meaningful test", refusals, enough)
	}
}

func (s *server) hasEnded() bool {
	select {
	case <-s.ended:
		return true
	default:
		return false
	}
}

// A node refuses to start if its log was replaced by a valid but empty log, with or without a
// snapshot. The node's vote was lost with the log, so it could vote twice in one term.
func TestServe_FreshLog_Refuses(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		u    usedDir
		want string
	}{
		{"no snapshot", newUsedDir(t, 1, inDatabase...), "its log is empty"},
		{"snapshots", newUsedDirWithSnapshots(t), "raft.db has term 0, but the log or a snapshot has term"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			path := tt.u.copy(t)
			freshLog(t, path)
			before := contents(t, path)
			startAsync(t, path, tt.u.address).expectFailure(t, exitError, tt.want)
			before.unchanged(t, path)
			// The node starts again once its original log is restored.
			edit("raft.db", func([]byte) []byte { return []byte(contents(t, tt.u.path)["raft.db"]) })(t, path)
			tt.u.serves(t, path)
		})
	}
}

// A damaged snapshot is refused, even where Raft could start from an older one.
func TestServe_DamagedSnapshot_Refuses(t *testing.T) {
	t.Parallel()
	u := newUsedDirWithSnapshots(t)
	u.serves(t, u.copy(t), withSnapshots...)
	all := snapshotsIn(t, u.path)
	newest := filepath.Base(all[len(all)-1])
	damaged := "snapshot " + filepath.Join("snapshots", newest) + " is damaged"
	for _, d := range []damage{
		{"state.bin cut to half", inNewest("state.bin", editing(half)), damaged},
		{"state.bin empty", inNewest("state.bin", editing(cut(0))), damaged},
		{"state.bin with one bit flipped", inNewest("state.bin", editing(func(b []byte) []byte {
			b = append([]byte(nil), b...)
			b[len(b)/2] ^= 8
			return b
		})), damaged},
		{"state.bin removed", inNewest("state.bin", remove), damaged},
		{"meta.json cut to half", inNewest("meta.json", editing(half)), damaged},
		{"meta.json empty", inNewest("meta.json", editing(cut(0))), damaged},
		{"meta.json removed", inNewest("meta.json", remove), damaged},
		{"meta.json of another snapshot", func(t *testing.T, path string) {
			older, err := os.ReadFile(filepath.Join(snapshotsIn(t, path)[0], "meta.json"))
			if err != nil {
				t.Fatal(err)
			}
			inNewest("meta.json", editing(func([]byte) []byte { return older }))(t, path)
		}, damaged},
		{"meta.json with another index", inNewest("meta.json", editing(func(b []byte) []byte {
			var meta map[string]any
			if err := json.Unmarshal(b, &meta); err != nil {
				t.Fatal(err)
			}
			meta["Index"] = 1
			b, _ = json.Marshal(meta)
			return b
		})), damaged},
		{"newest removed", func(t *testing.T, path string) {
			all := snapshotsIn(t, path)
			if err := os.RemoveAll(all[len(all)-1]); err != nil {
				t.Fatal(err)
			}
		}, "the entries in between are lost"},
		{"all removed", remove("snapshots"), "the entries in between are lost"},
	} {
		d.check(t, u, withSnapshots...)
	}
}

// segment returns the name of the only log segment in a data directory.
func segment(t *testing.T, path string) string {
	t.Helper()
	all, err := filepath.Glob(filepath.Join(path, "log", "*.wal"))
	if err != nil || len(all) != 1 {
		t.Fatalf("found the segments %q (error %v), want exactly one", all, err)
	}
	return filepath.Join("log", filepath.Base(all[0]))
}

// inSegment is like edit, for the only log segment.
func inSegment(f func([]byte) []byte) func(*testing.T, string) {
	return func(t *testing.T, path string) {
		t.Helper()
		edit(segment(t, path), f)(t, path)
	}
}

// endOfLog returns the offset at which the entries of a segment end and its filler bytes begin.
func endOfLog(b []byte) int {
	return (strings.Index(string(b), strings.Repeat("\xF6", 16)) + 7) / 8 * 8
}

// A node also refuses a damaged log that is stored in segment files, even if only one byte of the
// last write is wrong.
func TestServe_DamagedSegment_Refuses(t *testing.T) {
	t.Parallel()
	u := newUsedDir(t, 40)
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
		{"raft.db without a list", freshLog, ".wal has entries, but is newer than the list of segments in raft.db"},
		{"raft.db removed", remove("raft.db"), "raft.db is missing"},
	} {
		d.check(t, u)
	}
}

// A power failure can leave a partial write at the end of the log. The node discards it and starts,
// which is safe because that write was never acknowledged.
func TestServe_TornWrite_Serves(t *testing.T) {
	t.Parallel()
	u := newUsedDir(t, 40)
	path := u.copy(t)
	inSegment(func(b []byte) []byte {
		b = slices.Clone(b)
		const header = 32
		copy(b[endOfLog(b):], b[header:header+40]) // the first part of an entry
		return b
	})(t, path)
	if info, err := os.Stat(filepath.Join(path, segment(t, path))); err != nil || info.Size() == 0 {
		t.Fatalf("stat of the segment returned %v, %v; want a file that is not empty", info, err)
	}
	u.serves(t, path)
}

// appendEntry appends an encoded command to the log of a stopped node, as a newer version of
// leasehold might have done. It returns the index of the entry.
func appendEntry(t *testing.T, path string, data []byte) uint64 {
	t.Helper()
	s := open(t, path)
	defer s.Close()
	last, err := s.Log.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	term, err := s.Stable.GetUint64([]byte("CurrentTerm"))
	if err != nil {
		t.Fatal(err)
	}
	entry := &raft.Log{Index: last + 1, Term: term, Type: raft.LogCommand, Data: data, AppendedAt: time.Now()}
	if err := s.Log.StoreLog(entry); err != nil {
		t.Fatal(err)
	}
	return entry.Index
}

// A node that cannot decode a command in its log stops with an explanation, on every start. If it
// skipped the command, its state would diverge from the nodes that applied it.
func TestServe_UnknownCommand_Stops(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, want string
		data       []byte
	}{
		{"unknown kind", "unknown command of kind 99 in encoding version 1: this version of leasehold reads", []byte{1, 99}},
		{"unknown version", "unknown command of kind 1 in encoding version 7: this version of leasehold reads", []byte{7, 1, 1, 'a'}},
		{"malformed", "cannot be applied", []byte{1, 2, 200}},
		{"empty", "cannot be applied", nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			u := newUsedDir(t, 2)
			index := appendEntry(t, u.path, tt.data)
			for range 3 {
				s := startAsync(t, u.path, u.address)
				s.expectFailure(t, exitError, fmt.Sprintf("leasehold: log entry %d cannot be applied: ", index))
				s.expectFailure(t, exitError, tt.want)
			}
			// The earlier entries are intact, and inspect can still show them.
			r := run(t, "", "inspect", "--json", "--data", u.path)
			var in inspection
			if err := json.Unmarshal([]byte(r.stdout), &in); r.code != exitDone || err != nil {
				t.Fatalf("inspect: %d, %v\n%s", r.code, err, r.stderr)
			}
			granted := map[string]uint64{}
			for _, e := range in.Log.Entries {
				if e.Kind == "acquire" {
					granted[e.Name] = e.Index
				}
			}
			for _, g := range u.grants {
				if granted[g.Name] != g.Token {
					t.Errorf("the entry that granted %s is %d, want %d", g.Name, granted[g.Name], g.Token)
				}
			}
		})
	}
}
