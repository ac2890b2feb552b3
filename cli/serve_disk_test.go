//go:build linux

package cli

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/httpapi/wire"
)

// mount mounts a small tmpfs and returns its path. Mounting requires root, so the test is skipped
// otherwise.
func mount(t *testing.T, size string) string {
	t.Helper()
	path := t.TempDir()
	if err := syscall.Mount("tmpfs", path, "tmpfs", 0, "size="+size); err != nil {
		t.Skipf("NOT TESTED: a full or read-only disk, since nothing can be mounted here: %v", err)
	}
	t.Cleanup(func() {
		// Unmount lazily, because Raft keeps the file of a failed snapshot open until garbage
		// collection.
		if err := syscall.Unmount(path, syscall.MNT_DETACH); err != nil {
			t.Errorf("unmount: %v", err)
		}
	})
	return path
}

func remount(t *testing.T, path string, flags uintptr, data string) {
	t.Helper()
	if err := syscall.Mount("tmpfs", path, "tmpfs", syscall.MS_REMOUNT|flags, data); err != nil {
		t.Fatal(err)
	}
}

// fill uses up all free space on the disk, and returns a function that frees the space again.
func fill(t *testing.T, disk string) (free func()) {
	t.Helper()
	name := filepath.Join(disk, "other")
	f, err := os.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	block := make([]byte, 4096)
	for {
		if _, err := f.Write(block); errors.Is(err, syscall.ENOSPC) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
	}
	f.Close()
	return func() {
		if err := os.Remove(name); err != nil {
			t.Error(err)
		}
	}
}

// A node refuses to start on a read-only disk, whether its directory is used, empty or missing. It
// starts once the disk is writable again.
func TestServe_ReadOnlyDisk_Refuses(t *testing.T) {
	t.Parallel()
	disk := mount(t, "8m")
	u := newUsedDir(t, 3)
	path := filepath.Join(disk, "data")
	if err := os.CopyFS(path, os.DirFS(u.path)); err != nil {
		t.Fatal(err)
	}
	empty := filepath.Join(disk, "empty")
	if err := os.Mkdir(empty, 0o755); err != nil {
		t.Fatal(err)
	}
	before := contents(t, path)
	remount(t, disk, syscall.MS_RDONLY, "")
	startAsync(t, path, u.address).expectFailure(t, exitError, "data directory "+path+": open raft.db: read-only file system")
	startAsync(t, empty, u.address).expectFailure(t, exitError, "data directory "+empty+": create raft.db: read-only file system")
	absent := filepath.Join(disk, "absent")
	startAsync(t, absent, u.address).expectFailure(t, exitError, "data directory "+absent+": create the directory: read-only file system")
	remount(t, disk, 0, "")
	before.unchanged(t, path)
	u.serves(t, path)
}

// A node refuses to start on a full disk, and leaves its directory intact. It starts once there is
// free space.
func TestServe_FullDisk_Refuses(t *testing.T) {
	t.Parallel()
	disk := mount(t, "8m")
	u := newUsedDir(t, 3)
	path := filepath.Join(disk, "data")
	if err := os.CopyFS(path, os.DirFS(u.path)); err != nil {
		t.Fatal(err)
	}
	empty := filepath.Join(disk, "empty")
	if err := os.Mkdir(empty, 0o755); err != nil {
		t.Fatal(err)
	}
	free := fill(t, disk)
	s := startAsync(t, path, u.address)
	s.expectFailure(t, exitError, "no space left on device")
	if !strings.Contains(s.stderr.String(), "data directory "+path+": ") {
		t.Errorf("the error does not name the directory %s", path)
	}
	startAsync(t, empty, u.address).expectFailure(t, exitError, "data directory "+empty+": create raft.db: no space left on device")
	if left := contents(t, empty); len(left) != 0 {
		t.Errorf("the failed start left %d files in the empty directory", len(left))
	}
	free()
	sameState(t, path, u.path)
	u.serves(t, path)
	start(t, empty, u.address).stop(t)
}

// A snapshot that fails on a full disk must free the space that it used, because the log needs that
// space.
func TestSnapshots_FailedOnAFullDisk_FreeTheirSpace(t *testing.T) {
	t.Parallel()
	disk := mount(t, "3m")
	s := open(t, filepath.Join(disk, "data"))
	defer s.Close()
	free := func() uint64 {
		var stat syscall.Statfs_t
		if err := syscall.Statfs(disk, &stat); err != nil {
			t.Fatal(err)
		}
		return stat.Bfree
	}
	before := free()
	_, transport := raft.NewInmemTransport("")
	sink, err := s.Snapshots.Create(raft.SnapshotVersionMax, 7, 1, raft.Configuration{}, 1, transport)
	if err != nil {
		t.Fatal(err)
	}
	for block := make([]byte, 64<<10); err == nil; {
		_, err = sink.Write(block)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	sink.Cancel()
	if after := free(); after != before {
		t.Errorf("%d blocks are free after the failed snapshot, want %d as before", after, before)
	}
}

// When the leader's disk fills up, the node exits and reports the cause. After space is freed and
// the node is restarted, it has every grant that it acknowledged.
func TestServe_DiskFillsUp_LosesNothing(t *testing.T) {
	t.Parallel()
	disk := mount(t, "3m")
	u := usedDir{path: filepath.Join(disk, "data"), address: unusedAddress(t)}
	s := start(t, u.path, u.address)
	value := strings.Repeat("v", 4000)
	var refusal error
	free := func() {}
	for i := range 3000 {
		if i == 20 {
			free = fill(t, disk)
		}
		var g wire.Grant
		a := wire.AcquireRequest{Name: "jobs/" + number(i), Holder: "w1", TTLMillis: time.Hour.Milliseconds(), Value: value}
		if g, refusal = s.api(t).Acquire(t.Context(), a); refusal != nil {
			break
		}
		u.grants = append(u.grants, g)
	}
	if refusal == nil {
		t.Fatal("no acquire failed, so the disk never filled up")
	}
	t.Logf("%d grants, then: %v", len(u.grants), refusal)
	select {
	case <-s.ended:
		s.expectFailure(t, exitError, "no space left on device")
	case <-time.After(testTimeout):
		t.Error("the node kept running on a full disk")
		s.cancel()
		s.wait(t)
	}
	s.expectNoStackTrace(t)
	t.Logf("the node's stderr:\n%s", s.stderr.String())
	free()
	u.serves(t, u.path)
}
