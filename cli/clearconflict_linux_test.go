package cli

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// A node is restored from a backup while the original node is still running. The restored node
// detects this conflict and refuses to start, even after the original node has stopped, until the
// operator runs clear-conflict.
func TestClearConflict_LetsTheNodeStartAgain(t *testing.T) {
	t.Parallel()
	dir, address := t.TempDir(), unusedAddress(t)
	file, data := filepath.Join(dir, "backup"), filepath.Join(dir, "data")
	other := startSingleNode(t)
	save(t, other.address, file)
	restore(t, file, data, address)
	startAsync(t, data, address, "--join", other.address).expectFailure(t, exitRemoved, "another life")
	other.stop(t)
	startAsync(t, data, address).expectFailure(t, exitRemoved, "leasehold clear-conflict --data DIR")

	identity := filepath.Join(data, "node.json")
	isRoot := os.Chown(identity, 1234, 4321) == nil
	r := run(t, "", "clear-conflict", "--data", data)
	if r.code != exitDone || !strings.Contains(r.stdout, "cleared the conflict of n1") {
		t.Fatalf("clear-conflict returned %+v, want it to clear the conflict of n1", r)
	}
	var stat syscall.Stat_t
	if err := syscall.Stat(identity, &stat); err != nil || isRoot && (stat.Uid != 1234 || stat.Gid != 4321) {
		t.Errorf("node.json belongs to %d:%d (error %v), want the unchanged owner 1234:4321", stat.Uid, stat.Gid, err)
	}
	s := start(t, data, address)
	s.acquire(t, "jobs/a")
	s.stop(t)
}

func TestClearConflict_WithoutAConflict_ChangesNothing(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	for _, tt := range []struct {
		data string
		code int
		want string
	}{
		{newUsedDir(t, 1).copy(t), exitDone, "n1 has no saved conflict"},
		{s.data, exitError, "in use by another process"},
		{t.TempDir(), exitError, "is not the data directory of a node"},
	} {
		before := contents(t, tt.data)
		if r := run(t, "", "clear-conflict", "--data", tt.data); r.code != tt.code || !strings.Contains(r.stdout+r.stderr, tt.want) {
			t.Errorf("got %+v, want exit code %d and %q", r, tt.code, tt.want)
		}
		if tt.data != s.data { // A running node writes to its directory.
			before.unchanged(t, tt.data)
		}
	}
}
