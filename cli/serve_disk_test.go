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

// mount makes a small file system in memory. Only root may; elsewhere the test
// is skipped, and says so.
func mount(t *testing.T, size string) string {
	t.Helper()
	path := t.TempDir()
	if err := syscall.Mount("tmpfs", path, "tmpfs", 0, "size="+size); err != nil {
		t.Skipf("NOT TESTED: a full or read-only disk, since nothing can be mounted here: %v", err)
	}
	t.Cleanup(func() {
		// Raft leaves the file of a failed snapshot open until the garbage is collected.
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

// fill leaves no room on the disk, and gives a function that makes room again.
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

// A disk that cannot be written to is refused, be the folder fresh or not, and
// serves again when it can.
func TestServe_ReadOnlyDisk_Refuses(t *testing.T) {
	t.Parallel()
	disk := mount(t, "8m")
	u := useOnce(t, 3)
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
	begin(t, path, u.address).refused(t, exitError, "data directory "+path+": open raft.db: read-only file system")
	begin(t, empty, u.address).refused(t, exitError, "data directory "+empty+": create raft.db: read-only file system")
	absent := filepath.Join(disk, "absent")
	begin(t, absent, u.address).refused(t, exitError, "data directory "+absent+": create the directory: read-only file system")
	remount(t, disk, 0, "")
	before.unchanged(t, path)
	u.serves(t, path)
}

// The same for a disk without room.
func TestServe_FullDisk_Refuses(t *testing.T) {
	t.Parallel()
	disk := mount(t, "8m")
	u := useOnce(t, 3)
	path := filepath.Join(disk, "data")
	if err := os.CopyFS(path, os.DirFS(u.path)); err != nil {
		t.Fatal(err)
	}
	empty := filepath.Join(disk, "empty")
	if err := os.Mkdir(empty, 0o755); err != nil {
		t.Fatal(err)
	}
	free := fill(t, disk)
	s := begin(t, path, u.address)
	s.refused(t, exitError, "no space left on device")
	if !strings.Contains(s.stderr.String(), "data directory "+path+": ") {
		t.Errorf("it does not name the folder %s", path)
	}
	begin(t, empty, u.address).refused(t, exitError, "data directory "+empty+": create raft.db: no space left on device")
	if left := contents(t, empty); len(left) != 0 {
		t.Errorf("it leaves %d files behind", len(left))
	}
	free()
	sameState(t, path, u.path)
	u.serves(t, path)
	start(t, empty, u.address).stop(t)
}

// A snapshot for which there is no room leaves what room there was, since the log needs it.
func TestSnapshots_NoRoom_LeaveIt(t *testing.T) {
	t.Parallel()
	disk := mount(t, "3m")
	s := open(t, filepath.Join(disk, "data"))
	defer s.Close()
	free := func() uint64 {
		var of syscall.Statfs_t
		if err := syscall.Statfs(disk, &of); err != nil {
			t.Fatal(err)
		}
		return of.Bfree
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
		t.Errorf("%d blocks are free, there were %d", after, before)
	}
}

// When the disk of a leader fills up, it answers what it can and says why it
// cannot do the rest, and every grant that it has answered is there when there
// is room again and it has been restarted.
func TestServe_DiskFillsUp_LosesNothing(t *testing.T) {
	t.Parallel()
	disk := mount(t, "3m")
	u := used{path: filepath.Join(disk, "data"), address: dead(t)}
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
		t.Fatal("the disk was never full; this test shows nothing")
	}
	t.Logf("%d grants, then: %v", len(u.grants), refusal)
	select {
	case <-s.ended:
		s.refused(t, exitError, "no space left on device")
	case <-time.After(testTimeout):
		t.Error("it goes on")
		s.cancel()
		s.wait(t)
	}
	s.plain(t)
	t.Logf("the node says:\n%s", s.stderr.String())
	free()
	u.serves(t, u.path)
}
