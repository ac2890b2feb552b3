package certs

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// These attributes hold the ACL of a file, and the ACL that a directory gives to new files.
const ownACL, inheritedACL = "system.posix_acl_access", "system.posix_acl_default"

func succeed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// accessOf returns the owner, the group and the permissions of a file, as in "0:0 644".
func accessOf(t *testing.T, path string) string {
	t.Helper()
	var stat unix.Stat_t
	succeed(t, unix.Stat(path, &stat))
	return fmt.Sprintf("%d:%d %o", stat.Uid, stat.Gid, stat.Mode&0o777)
}

// createAs calls Create with the rights of a user whose group has the same number.
func createAs(user int, dir string) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread and its rights end with this goroutine
		err := errors.Join(unix.Setfsgid(user), unix.Setfsuid(user))
		if err == nil {
			_, err = Create(dir, "n1")
		}
		done <- err
	}()
	return <-done
}

func TestCreate_KeepsThePermissions(t *testing.T) {
	dir := t.TempDir()
	f := create(t, dir, "n1")
	succeed(t, os.Chmod(f.Key, 0o440), os.Chmod(f.Cert, 0o640))
	key, cert := accessOf(t, f.Key), accessOf(t, f.Cert)
	create(t, dir, "n1")
	if gotKey, gotCert := accessOf(t, f.Key), accessOf(t, f.Cert); gotKey != key || gotCert != cert {
		t.Errorf("the renewed key has %s and the certificate %s, want %s and %s", gotKey, gotCert, key, cert)
	}
}

// A sandbox may kill the process for any chown. Here the call only fails, which shows in the permissions.
func TestCreate_NeedsNoChownForItsOwnFiles(t *testing.T) {
	dir := t.TempDir()
	f := create(t, dir, "n1")
	succeed(t, os.Chmod(f.Key, 0o040)) // a failed chown removes 040 for the group, and adds 400 for the owner
	if os.Getegid() == 65534 {
		succeed(t, os.Chmod(f.Key, 0o044)) // this ID may stand for several groups, so 040 needs a chown
	}
	want := accessOf(t, f.Key)
	// All files in this directory have that ID, as in a user namespace that lacks their groups.
	unmapped := t.TempDir()
	hasUnmapped := os.Chown(unmapped, -1, 65534) == nil && os.Chmod(unmapped, os.ModeSetgid|0o700) == nil
	unmappedKey := create(t, unmapped, "n1").Key
	succeed(t, os.Chmod(unmappedKey, 0o640))

	runtime.LockOSThread() // never unlocked, so the thread and its filter end with this test
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // loads the number of the system call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_FCHOWN, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	_ = unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
	_, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program)))
	if err := unix.Fchown(-1, -1, -1); !errors.Is(err, unix.EPERM) {
		t.Skipf("NOT TESTED: a seccomp filter (errno %d) does not stop fchown, which returned: %v", errno, err)
	}

	create(t, dir, "n1")
	if got := accessOf(t, f.Key); got != want {
		t.Errorf("the key that was renewed while fchown fails has %s, want %s", got, want)
	}
	create(t, unmapped, "n1")
	if got := accessOf(t, unmappedKey); hasUnmapped && !strings.HasSuffix(got, " 600") {
		t.Errorf("the key whose group may have changed has %s, want the permissions 600", got)
	}
}

func TestCreate_KeepsTheOwnerWherePermitted(t *testing.T) {
	for _, c := range []struct {
		user, group int // who renews, and the group of the previous key
		mode        os.FileMode
		acl         bool
		want        string
	}{
		{user: 0, group: 4321, mode: 0o640, want: "1234:4321 640"},
		{user: 77, group: 77, mode: 0o640, want: "77:77 640"},
		{user: 77, group: 77, mode: 0o040, want: "77:77 440"},
		{user: 77, group: 4321, mode: 0o644, acl: true, want: "77:77 600"},
		{user: 77, group: 4321, mode: 0o640, want: "77:77 600"},
		{user: 77, group: 4321, mode: 0o604, want: "77:77 600"}, // group 4321 must stay excluded
		{user: 77, group: 4321, mode: 0o644, want: "77:77 644"},
	} {
		dir := t.TempDir()
		f := create(t, dir, "n1")
		if err := os.Chown(f.Key, 1234, c.group); err != nil {
			t.Skipf("NOT TESTED: only root can change the owner of a file: %v", err)
		}
		if c.acl && unix.Setxattr(f.Key, ownACL, readableByOneUser(), 0) != nil {
			continue // TestCreate_KeepsTheACL reports that this file system has no ACLs
		}
		succeed(t, os.Chown(f.Cert, 1234, c.group), os.Chmod(f.Cert, 0o640))
		succeed(t, os.Chmod(f.Key, c.mode), os.Chmod(filepath.Join(dir, "ca-key.pem"), 0o644))
		t.Chdir(dir) // the other user may not be allowed to enter TMPDIR
		succeed(t, os.Chmod(dir, 0o777), createAs(c.user, "."))
		if got := accessOf(t, f.Key); got != c.want {
			t.Errorf("user %d renewed a key with 1234:%d %o, and it has %s, want %s", c.user, c.group, c.mode, got, c.want)
		}
		if got := accessOf(t, f.Cert); c.user != 0 && got != "77:77 644" {
			t.Errorf("user %d renewed the certificate of another user, and it has %s, want it to be public", c.user, got)
		}
	}
}

// readableByOneUser returns an ACL in the kernel's format. It lets the owner and user 1234 read, but
// not the group. ls shows such a file with the permissions 640.
func readableByOneUser() []byte {
	const version, owner, user, group, mask, others, noID = 2, 0x01, 0x02, 0x04, 0x10, 0x20, 1<<32 - 1
	entries := []struct {
		Tag, Permissions uint16
		ID               uint32
	}{{owner, 6, noID}, {user, 4, 1234}, {group, 0, noID}, {mask, 4, noID}, {others, 0, noID}}
	acl, _ := binary.Append([]byte{version, 0, 0, 0}, binary.LittleEndian, entries)
	return acl
}

func TestCreate_KeepsTheACL(t *testing.T) {
	dir := t.TempDir()
	with, without := create(t, dir, "with"), create(t, dir, "without")
	if err := unix.Setxattr(with.Key, ownACL, readableByOneUser(), 0); err != nil {
		t.Skipf("NOT TESTED: this file system has no ACLs: %v", err)
	}
	create(t, dir, "with")
	acl := make([]byte, len(readableByOneUser()))
	if _, err := unix.Getxattr(with.Key, ownACL, acl); err != nil || !bytes.Equal(acl, readableByOneUser()) {
		t.Errorf("the renewed key has the ACL %x (error %v), want %x", acl, err, readableByOneUser())
	}

	succeed(t, os.Chmod(without.Key, 0o640), unix.Setxattr(dir, inheritedACL, readableByOneUser(), 0))
	create(t, dir, "without")
	if _, err := unix.Getxattr(without.Key, ownACL, acl); !errors.Is(err, unix.ENODATA) {
		t.Errorf("the renewed key has the ACL of its directory (error %v), want no ACL as before", err)
	}
}

// The target is readable for all, but only inside a private directory.
func TestCreate_ReplacesALinkWithAPrivateKey(t *testing.T) {
	dir, target := t.TempDir(), filepath.Join(t.TempDir(), "key.pem")
	f := create(t, dir, "n1")
	_ = os.Chown(f.Key, 1234, 4321) // works only for root
	want := accessOf(t, f.Key)
	succeed(t, os.Rename(f.Key, target), os.Chmod(target, 0o644), os.Symlink(target, f.Key))
	create(t, dir, "n1")
	if got := accessOf(t, f.Key); got != want {
		t.Errorf("the renewed key has %s, want %s", got, want)
	}
}

func TestCreate_KeepsTheKeyIfTheCertificateCannotBeWritten(t *testing.T) {
	dir := t.TempDir()
	f := create(t, dir, "n1")
	before, err := os.ReadFile(f.Key)
	succeed(t, err, os.Remove(f.Cert), os.Mkdir(f.Cert, 0o755))
	_, failure := Create(dir, "n1")
	after, err := os.ReadFile(f.Key)
	if kept := bytes.Equal(after, before); failure == nil || err != nil || !kept {
		t.Errorf("Create returned %v, and the key is unchanged: %v (error %v); want an error and the previous key", failure, kept, err)
	}
}
