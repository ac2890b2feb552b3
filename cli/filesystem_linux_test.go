//go:build amd64 || arm64

package cli

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"leasehold/cluster/disk"
	ports "leasehold/internal/process"
)

// failingCall imitates a file system on which flock, or mmap with MAP_SHARED, fails.
type failingCall struct {
	number uint32
	errno  syscall.Errno
}

// install makes the call fail in the current thread.
func (f failingCall) install() error {
	const load, jump, result = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	const numberOffset, flagsOffset = 0, 40 // in struct seccomp_data
	filter := []unix.SockFilter{
		{Code: load, K: numberOffset},
		{Code: jump | unix.BPF_JEQ, K: f.number, Jf: 4},
		{Code: jump | unix.BPF_JEQ, K: unix.SYS_MMAP, Jf: 2},
		{Code: load, K: flagsOffset},
		{Code: jump | unix.BPF_JSET, K: unix.MAP_SHARED, Jf: 1},
		{Code: result, K: unix.SECCOMP_RET_ERRNO | uint32(f.errno)},
		{Code: result, K: unix.SECCOMP_RET_ALLOW},
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program))); errno != 0 {
		return errno
	}
	return nil
}

// run runs a command that must fail on the directory dir, and returns its output.
func (f failingCall) run(t *testing.T, command, dir string) string {
	t.Helper()
	address, err := ports.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	args := append([]string{"leasehold"}, strings.Fields(command)...)
	switch command {
	case "serve":
		args = append(args, "--data", dir, "--id", "n1", "--address", address, "--cluster", "n1="+address)
	case "snapshot save":
		args = append(args, "--data", dir, filepath.Join(t.TempDir(), "backup"))
	case "inspect", "clear-conflict":
		args = append(args, "--data", dir)
	}
	output, err := os.Create(filepath.Join(t.TempDir(), "output"))
	if err != nil {
		t.Fatal(err)
	}
	defer output.Close()
	env := map[string]string{"LEASEHOLD_CLUSTER_DIR": dir}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var code int
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked, so that no other goroutine gets the filter
		err := f.install()
		if err == nil {
			code = Run(ctx, args, output, output, func(name string) string { return env[name] })
		}
		done <- err
	}()
	select {
	case err := <-done:
		if err != nil {
			t.Skipf("inconclusive: cannot install a seccomp filter: %v", err)
		}
	case <-ctx.Done():
		t.Fatalf("%s did not end", command)
	}
	text, err := os.ReadFile(output.Name())
	if err != nil || code != 1 {
		t.Fatalf("%s exited with %d and printed %q (%v), want the exit code 1", command, code, text, err)
	}
	return string(text)
}

// openHealthyDirectory creates the data directory of a node, and keeps it locked.
func openHealthyDirectory(t *testing.T) (string, *disk.Stores) {
	t.Helper()
	dir := t.TempDir()
	stores, err := (&disk.Folder{Path: dir, Logger: hclog.NewNullLogger()}).Open()
	if err == nil {
		err = stores.Save(disk.Identity{ID: "n1", Incarnation: "first"})
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir, stores
}

func TestFileSystem_IsNamedOnlyIfItLacksLocksOrMappings(t *testing.T) {
	existing, stores := openHealthyDirectory(t)
	if err := stores.Close(); err != nil {
		t.Fatal(err)
	}
	for call, isCause := range map[failingCall]bool{
		{unix.SYS_MMAP, unix.EINVAL}:   true,
		{unix.SYS_MMAP, unix.ENODEV}:   true,
		{unix.SYS_FLOCK, unix.ENOLCK}:  true,
		{unix.SYS_FLOCK, unix.ENOTSUP}: true,
		{unix.SYS_FLOCK, unix.ENOSYS}:  true,
		{unix.SYS_MMAP, unix.ENOMEM}:   false,
		{unix.SYS_MMAP, unix.EACCES}:   false,
		{unix.SYS_FLOCK, unix.ENOSPC}:  false,
		{unix.SYS_FLOCK, unix.EDQUOT}:  false,
		{unix.SYS_FLOCK, unix.EIO}:     false,
	} {
		check := func(command, dir string) {
			got := call.run(t, command, dir)
			if !strings.Contains(got, call.errno.Error()) || strings.Contains(got, "damaged") {
				t.Errorf("%s printed %q, want %q and no report of damage", command, got, call.errno)
			}
			for _, advice := range []string{"the file system must support", "LEASEHOLD_CLUSTER_DIR"} {
				if strings.Contains(got, advice) != isCause {
					t.Errorf("%s printed %q; want it to contain %q: %v", command, got, advice, isCause)
				}
			}
			if isCause && !strings.Contains(got, dir) {
				t.Errorf("%s printed %q, want the path %s", command, got, dir)
			}
		}
		fresh, err := filepath.EvalSymlinks(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		check("serve", fresh)
		for _, command := range []string{"serve", "inspect", "snapshot save", "clear-conflict"} {
			check(command, existing)
		}
		if call.number == unix.SYS_FLOCK { // only the nodes map files, and the command quotes their errors
			check("cluster start", fresh)
		}
	}
}

func TestFileSystem_IsNotNamedForALockedOrTruncatedDatabase(t *testing.T) {
	dir, stores := openHealthyDirectory(t)
	check := func(want string) {
		got := failingCall{unix.SYS_MMAP, unix.EINVAL}.run(t, "serve", dir)
		if !strings.Contains(got, want) || strings.Contains(got, "file system") {
			t.Errorf("serve printed %q, want %q and no claim about the file system", got, want)
		}
	}
	check("in use by another process")
	if err := stores.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(filepath.Join(dir, "raft.db"), 100); err != nil {
		t.Fatal(err)
	}
	check("raft.db is damaged")
}
