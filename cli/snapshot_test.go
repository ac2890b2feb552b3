package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"leasehold/cluster"
	"leasehold/fsm"
	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// save writes a backup, and fails the test unless inspect shows the same of it.
func save(t *testing.T, server, file string, flags ...string) (b backup) {
	t.Helper()
	saved := run(t, server, append([]string{"snapshot", "save", "--json", file}, flags...)...)
	saved.expect(t, exitDone, "", "")
	run(t, "", "snapshot", "inspect", "--json", file).expect(t, exitDone, saved.stdout, "")
	if err := json.Unmarshal([]byte(saved.stdout), &b); err != nil {
		t.Fatalf("%v in %q", err, saved.stdout)
	}
	return b
}

// restore makes a folder of a backup.
func restore(t *testing.T, file, data, address string) {
	t.Helper()
	run(t, "", "snapshot", "restore", "--id", "n1", "--address", address, "--data", data, file).
		expect(t, exitDone, data+" is now the data directory of n1", "")
}

// A backup is restored, and the cluster is lost and restored from the same backup again. Each
// time the tokens go on above all earlier ones, and holders are told what happened.
func TestSnapshot_RestoredTwice(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file, address := filepath.Join(dir, "backup"), dead(t)
	s := start(t, filepath.Join(dir, "first"), address)
	held := s.acquire(t, "jobs/a")
	run(t, address, "register", "put", "--token", number(held.Token), "results", "42").expect(t, exitDone, "", "")
	b := save(t, address, file)
	if b.ClusterID != held.ClusterID || b.Leases != 1 || b.Registers != 1 || b.LongestTTLMillis != held.TTLMillis || b.Index <= held.Token {
		t.Errorf("%+v of %+v", b, held)
	}
	late := s.acquire(t, "jobs/b") // the backup does not know of it
	s.stop(t)
	for _, name := range []string{"second", "third"} {
		data := filepath.Join(dir, name)
		restore(t, file, data, address)
		s := start(t, data, address)
		renew := func(g wire.Grant) result {
			return run(t, address, "renew", "--holder", g.Holder, "--token", number(g.Token), g.Name)
		}
		renew(held).expect(t, exitLost, "", "restored from the backup of "+b.At[:10])
		renew(late).expect(t, exitLost, "", "no such grant")
		run(t, address, "register", "put", "--token", number(late.Token), "results", "43").expect(t, exitError, "", "stale_token")
		run(t, address, "register", "get", "results").expect(t, exitDone, "42", "")
		run(t, address, "watch", "--since", number(held.Token)).expect(t, exitError, "", "compacted")
		again := s.acquire(t, "jobs/b")
		if again.Token <= late.Token || again.ClusterID != held.ClusterID {
			t.Errorf("%+v after %+v", again, late)
		}
		late = again
		s.stop(t)
	}
}

// The folder of a stopped node gives all that it had, from its snapshot and its log, and is
// left as it is.
func TestSnapshot_OfAFolder(t *testing.T) {
	t.Parallel()
	u := useWithSnapshots(t)
	file := filepath.Join(t.TempDir(), "backup")
	before := contents(t, u.path)
	b := save(t, "", file, "--data", u.path)
	before.unchanged(t, u.path)
	if b.Leases != len(u.grants) {
		t.Errorf("%+v, want %d leases", b, len(u.grants))
	}
	s := open(t, u.path)
	run(t, "", "snapshot", "save", "--data", u.path, file+"2").expect(t, exitError, "", "in use by another process")
	s.Close()
	run(t, "", "snapshot", "save", "--data", t.TempDir(), file+"2").expect(t, exitError, "", "does not belong to a node")
	if _, err := os.Stat(file + "2"); err == nil {
		t.Error("it made the file")
	}
}

// written is a backup of a state with one more leader, at that entry.
func written(t *testing.T, of []byte, e lease.Entry) []byte {
	t.Helper()
	state, err := cluster.ReadBackup(bytes.NewReader(of))
	if err != nil {
		t.Fatal(err)
	}
	state.Apply(e, lease.Lead{Node: "n1", Address: "h:1"})
	var file bytes.Buffer
	if err := fsm.WriteSnapshot(&file, state.Snapshot()); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// What is not a whole backup, or one from the future, is refused, and so is a folder with
// anything in it. Nothing is written then.
func TestSnapshot_Restore_Refuses(t *testing.T) {
	t.Parallel()
	u, dir := useOnce(t, 3), t.TempDir()
	file, data := filepath.Join(dir, "backup"), filepath.Join(dir, "data")
	save(t, "", file, "--data", u.path)
	good, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	attempt := func(content []byte, flags ...string) result {
		t.Helper()
		if err := os.WriteFile(file, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return run(t, "", append([]string{"snapshot", "restore", "--id", "n1", "--address", "127.0.0.1:1", "--data", data, file}, flags...)...)
	}
	tomorrow := time.Now().Add(24 * time.Hour)
	empty := new(bytes.Buffer)
	if err := fsm.WriteSnapshot(empty, new(lease.Table).Snapshot()); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name, want string
		content    []byte
	}{
		{"half of it", "the snapshot is damaged", half(good)},
		{"a changed byte", "the snapshot is damaged", garbage(len(good)/2, 1)(good)},
		{"more than it", "unexpected data after the last record", append(good[:len(good):len(good)], 'x')},
		{"nothing", "this is not a leasehold snapshot", nil},
		{"of a node without a cluster", "the backup is empty", empty.Bytes()},
		{"its time is in the future", "one of the clocks was wrong; pass --above", written(t, good, lease.Entry{Index: 100, Term: 2, At: tomorrow.UnixMilli()})},
		{"its index is in the future", "one of the clocks was wrong; pass --above", written(t, good, lease.Entry{Index: uint64(tomorrow.UnixMicro()), Term: 2, At: 1})},
	} {
		t.Run(tt.name, func(t *testing.T) {
			attempt(tt.content).expect(t, exitError, "", tt.want)
			if _, err := os.Stat(data); err == nil {
				t.Error("it has made the folder")
			}
		})
	}
	attempt(good, "--address", "0.0.0.0:1").expect(t, exitUsage, "", "is a wildcard")
	attempt(good, "--id", "n 1").expect(t, exitUsage, "", "invalid node ID")
	attempt(good, "--above", "1").expect(t, exitUsage, "", "is too low")

	before := contents(t, u.path)
	attempt(good, "--data", u.path).expect(t, exitError, "", "already belongs to node n1; use an empty directory")
	before.unchanged(t, u.path)
	other := t.TempDir()
	if err := os.WriteFile(filepath.Join(other, "mine"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	attempt(good, "--data", other).expect(t, exitError, "", `contains "mine"`)
	if left := contents(t, other); len(left) != 1 {
		t.Errorf("it has written %v", left)
	}
	attempt(written(t, good, lease.Entry{Index: 100, Term: 2, At: tomorrow.UnixMilli()}), "--above", "5000").expect(t, exitDone, "", "")
}

// A backup that breaks off, or is changed on its way, leaves the one that was there.
func TestSnapshot_Save_KeepsTheOldOne(t *testing.T) {
	t.Parallel()
	u, dir := useOnce(t, 3), t.TempDir()
	file := filepath.Join(dir, "backup")
	save(t, "", file, "--data", u.path)
	before := contents(t, dir)
	good := []byte(before["backup"])
	for _, tt := range []struct {
		name, want string
		serve      http.HandlerFunc
	}{
		{"broken off", "unexpected EOF", func(w http.ResponseWriter, _ *http.Request) {
			w.Write(half(good))
			http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		}},
		{"cut by a proxy", "the snapshot is damaged", func(w http.ResponseWriter, _ *http.Request) { w.Write(half(good)) }},
		{"another service", "responded with 200 OK: <html>", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "<html>") }},
		{"refused", "forbidden", func(w http.ResponseWriter, _ *http.Request) {
			answer(w, http.StatusForbidden, wire.Problem{Status: http.StatusForbidden, Code: "forbidden", Detail: "no"})
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			run(t, handle(t, tt.serve), "snapshot", "save", file).expect(t, exitError, "", file+" was not written: ")
			run(t, handle(t, tt.serve), "snapshot", "save", file).expect(t, exitError, "", tt.want)
			before.unchanged(t, dir)
		})
	}
	run(t, dead(t), "snapshot", "save", "--timeout", "1s", file).expect(t, exitUnavailable, "", "connection refused")
	run(t, "", "snapshot", "save", "--data", u.path, dir).expect(t, exitError, "", dir+" exists and is not a regular file")
	run(t, "", "snapshot", "save", "--data", u.path, "--stale", file).expect(t, exitUsage, "", "--data cannot be combined with --server or --stale")
	run(t, "", "snapshot", "save").expect(t, exitUsage, "", "expected one FILE")
	before.unchanged(t, dir)
}

// A backup replaces the file to which a link leads, and whoever could read that can read it.
func TestSnapshot_Save_ReplacesLinkedFile(t *testing.T) {
	t.Parallel()
	u, dir := useOnce(t, 1), t.TempDir()
	file, link := filepath.Join(dir, "backup"), filepath.Join(dir, "latest")
	if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Chmod(file, 0o640), os.Symlink("backup", link)); err != nil {
		t.Fatal(err)
	}
	save(t, "", link, "--data", u.path)
	if info, err := os.Lstat(file); err != nil || info.Size() == 0 || info.Mode() != 0o640 {
		t.Errorf("%v, %v", info, err)
	}
	if to, err := os.Readlink(link); err != nil || to != "backup" {
		t.Errorf("the link leads to %q, %v", to, err)
	}
}
