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

// save writes a backup, and fails the test unless "snapshot inspect" prints the same description as
// "snapshot save".
func save(t *testing.T, server, file string, flags ...string) (b backup) {
	t.Helper()
	saved := run(t, server, append([]string{"snapshot", "save", "--json", file}, flags...)...)
	saved.expect(t, exitDone, "", "")
	run(t, "", "snapshot", "inspect", "--json", file).expect(t, exitDone, saved.stdout, "")
	if err := json.Unmarshal([]byte(saved.stdout), &b); err != nil {
		t.Fatalf("decode the JSON output: %v in %q", err, saved.stdout)
	}
	return b
}

// restore creates the data directory of n1 from a backup.
func restore(t *testing.T, file, data, address string) {
	t.Helper()
	run(t, "", "snapshot", "restore", "--id", "n1", "--address", address, "--data", data, file).
		expect(t, exitDone, data+" is now the data directory of n1", "")
}

// The same backup is restored twice. Each time, new tokens are higher than all earlier tokens, and
// earlier holders learn that their leases are lost.
func TestSnapshot_RestoredTwice(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file, address := filepath.Join(dir, "backup"), unusedAddress(t)
	s := start(t, filepath.Join(dir, "first"), address)
	held := s.acquire(t, "jobs/a")
	run(t, address, "register", "put", "--token", number(held.Token), "results", "42").expect(t, exitDone, "", "")
	b := save(t, address, file)
	if b.ClusterID != held.ClusterID || b.Leases != 1 || b.Registers != 1 || b.LongestTTLMillis != held.TTLMillis || b.Index <= held.Token {
		t.Errorf("the backup is %+v, want one register and only the grant %+v", b, held)
	}
	late := s.acquire(t, "jobs/b") // this grant is not in the backup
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
			t.Errorf("the grant after the restore is %+v, want the same cluster and a higher token than %+v", again, late)
		}
		late = again
		s.stop(t)
	}
}

// A trial runs beside the real cluster, although it is given that cluster's address. It keeps its new
// cluster ID across a restart and in its own backups.
func TestSnapshot_Restore_TrialIsAnUnrelatedCluster(t *testing.T) {
	t.Parallel()
	dir, address := t.TempDir(), unusedAddress(t)
	file, data := filepath.Join(dir, "backup"), filepath.Join(dir, "trial")
	original := startSingleNode(t)
	held := original.acquire(t, "jobs/a")
	run(t, original.address, "register", "put", "--token", number(held.Token), "results", "42").expect(t, exitDone, "", "")
	save(t, original.address, file)
	run(t, "", "snapshot", "restore", "--trial", "--id", "n1", "--address", address, "--data", data, file).
		expect(t, exitDone, "trial with the new cluster ID", "")
	var ids []string
	for range 2 {
		trial := start(t, data, address, "--join", original.address)
		run(t, address, "register", "get", "results").expect(t, exitDone, "42", "")
		run(t, address, "renew", "--holder", held.Holder, "--token", number(held.Token), held.Name).expect(t, exitLost, "", "restored from the backup")
		run(t, address, "register", "get", "--cluster-id", held.ClusterID, "--timeout", "1s", "results").expect(t, exitUnavailable, "", "")
		ids = append(ids, save(t, address, file).ClusterID)
		trial.stop(t)
	}
	if ids[0] == held.ClusterID || ids[1] != ids[0] {
		t.Errorf("the trial had the cluster IDs %v, want one ID that differs from %s", ids, held.ClusterID)
	}
	original.acquire(t, "jobs/b")
}

// A backup of a stopped node's directory includes the state from both its snapshot and its log. The
// directory stays unchanged.
func TestSnapshot_Save_FromAStoppedNode(t *testing.T) {
	t.Parallel()
	u := newUsedDirWithSnapshots(t)
	file := filepath.Join(t.TempDir(), "backup")
	before := contents(t, u.path)
	b := save(t, "", file, "--data", u.path)
	before.unchanged(t, u.path)
	if b.Leases != len(u.grants) {
		t.Errorf("the backup is %+v, want %d leases", b, len(u.grants))
	}
	s := open(t, u.path)
	run(t, "", "snapshot", "save", "--data", u.path, file+"2").expect(t, exitError, "", "in use by another process")
	s.Close()
	run(t, "", "snapshot", "save", "--data", t.TempDir(), file+"2").expect(t, exitError, "", "does not belong to a node")
	if _, err := os.Stat(file + "2"); err == nil {
		t.Error("a failed save created the backup file")
	}
}

func TestSnapshot_Save_DataOfAnotherCluster_KeepsTheOldBackup(t *testing.T) {
	t.Parallel()
	own, other, dir := newUsedDir(t, 1), newUsedDir(t, 1), t.TempDir()
	file := filepath.Join(dir, "backup")
	id := save(t, "", file, "--data", own.path).ClusterID
	save(t, "", file, "--data", own.path, "--cluster-id", id)
	before := contents(t, dir)
	for _, to := range []string{file, standardStream} {
		r := run(t, "", "snapshot", "save", "--data", other.path, "--cluster-id", id, to)
		r.expect(t, exitError, "", "but --cluster-id is \""+id)
		if r.stdout != "" {
			t.Errorf("a refused save to %s printed %q, want nothing", to, r.stdout)
		}
	}
	run(t, "", "snapshot", "save", "--data", other.path, "--cluster-id=", file).expect(t, exitUsage, "", "--cluster-id is empty")
	before.unchanged(t, dir)
}

// withEntry returns a copy of a backup to which one more entry, a change of leader, was applied.
// Tests use it to set the index and the time of a backup.
func withEntry(t *testing.T, original []byte, e lease.Entry) []byte {
	t.Helper()
	state, err := cluster.ReadBackup(bytes.NewReader(original))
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

// Restore refuses a damaged or empty backup, a backup from the future, and a data directory that is
// not empty. It writes nothing in these cases.
func TestSnapshot_Restore_Refuses(t *testing.T) {
	t.Parallel()
	u, dir := newUsedDir(t, 3), t.TempDir()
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
		{"truncated", "the snapshot is damaged", half(good)},
		{"a changed byte", "the snapshot is damaged", garbage(len(good)/2, 1)(good)},
		{"trailing data", "unexpected data after the last record", append(good[:len(good):len(good)], 'x')},
		{"empty file", "this is not a leasehold snapshot", nil},
		{"empty state", "the backup is empty", empty.Bytes()},
		{"its time is in the future", "one of the clocks was wrong; pass --above", withEntry(t, good, lease.Entry{Index: 100, Term: 2, At: tomorrow.UnixMilli()})},
		{"its index is in the future", "one of the clocks was wrong; pass --above", withEntry(t, good, lease.Entry{Index: uint64(tomorrow.UnixMicro()), Term: 2, At: 1})},
	} {
		t.Run(tt.name, func(t *testing.T) {
			attempt(tt.content).expect(t, exitError, "", tt.want)
			if _, err := os.Stat(data); err == nil {
				t.Error("a refused restore created the data directory")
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
		t.Errorf("after a refused restore the directory contains %v, want only the existing file", left)
	}
	attempt(withEntry(t, good, lease.Entry{Index: 100, Term: 2, At: tomorrow.UnixMilli()}), "--above", "5000").expect(t, exitDone, "", "")
}

// If the download is interrupted, damaged or refused, the existing backup file stays unchanged.
func TestSnapshot_Save_FailureKeepsTheOldBackup(t *testing.T) {
	t.Parallel()
	u, dir := newUsedDir(t, 3), t.TempDir()
	file := filepath.Join(dir, "backup")
	save(t, "", file, "--data", u.path)
	before := contents(t, dir)
	good := []byte(before["backup"])
	for _, tt := range []struct {
		name, want string
		serve      http.HandlerFunc
	}{
		{"connection aborted", "unexpected EOF", func(w http.ResponseWriter, _ *http.Request) {
			w.Write(half(good))
			http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		}},
		{"cut by a proxy", "the snapshot is damaged", func(w http.ResponseWriter, _ *http.Request) { w.Write(half(good)) }},
		{"another service", "responded with 200 OK: <html>", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "<html>") }},
		{"refused", "forbidden", func(w http.ResponseWriter, _ *http.Request) {
			respond(w, http.StatusForbidden, wire.Problem{Status: http.StatusForbidden, Code: "forbidden", Detail: "no"})
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			run(t, fakeServer(t, tt.serve), "snapshot", "save", file).expect(t, exitError, "", file+" was not written: ")
			run(t, fakeServer(t, tt.serve), "snapshot", "save", file).expect(t, exitError, "", tt.want)
			before.unchanged(t, dir)
		})
	}
	run(t, unusedAddress(t), "snapshot", "save", "--timeout", "1s", file).expect(t, exitUnavailable, "", "connection refused")
	run(t, "", "snapshot", "save", "--data", u.path, dir).expect(t, exitError, "", dir+" exists and is not a regular file")
	run(t, "", "snapshot", "save", "--data", u.path, "--stale", file).expect(t, exitUsage, "", "--data cannot be combined with --server or --stale")
	run(t, "", "snapshot", "save").expect(t, exitUsage, "", "expected one FILE")
	before.unchanged(t, dir)
}

// Saving to a symbolic link replaces the link's target, and keeps the target's permissions.
func TestSnapshot_Save_ReplacesLinkedFile(t *testing.T) {
	t.Parallel()
	u, dir := newUsedDir(t, 1), t.TempDir()
	file, link := filepath.Join(dir, "backup"), filepath.Join(dir, "latest")
	if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Chmod(file, 0o640), os.Symlink("backup", link)); err != nil {
		t.Fatal(err)
	}
	save(t, "", link, "--data", u.path)
	if info, err := os.Lstat(file); err != nil || info.Size() == 0 || info.Mode() != 0o640 {
		t.Errorf("the link's target is %v (error %v), want a backup with mode 0640", info, err)
	}
	if to, err := os.Readlink(link); err != nil || to != "backup" {
		t.Errorf("the link points to %q (error %v), want backup", to, err)
	}
}
