//go:build unix

package process

import (
	"errors"
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// Detach prepares a command to outlive this program and its terminal. The process gets a session of
// its own, and no descriptors except those that cmd names.
func Detach(cmd *exec.Cmd) {
	hideDescriptors()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
}

// hideDescriptors keeps child processes from inheriting the descriptors that this process has
// inherited. Go does this only for the descriptors that it opens itself.
func hideDescriptors() {
	dir, err := os.Open("/dev/fd")
	if err != nil {
		return // the descriptors cannot be listed
	}
	defer dir.Close()
	// On macOS, os.ReadDir stops at the first descriptor that has no status, such as a kqueue.
	names, _ := dir.Readdirnames(0)
	for _, name := range names {
		if fd, err := strconv.Atoi(name); err == nil && fd > syscall.Stderr {
			syscall.CloseOnExec(fd)
		}
	}
}

// Kill ends a process immediately, as a crash would. It does not wait.
func Kill(pid int) error { return syscall.Kill(pid, syscall.SIGKILL) }

// Terminate asks a process to shut down. It does not wait.
func Terminate(pid int) error { return syscall.Kill(pid, syscall.SIGTERM) }

// OnTerminate arranges for f to be called if [Terminate] reaches this process by other means than
// SIGTERM. That happens only on Windows.
func OnTerminate(f func()) {}

// Pause freezes a process. Pausing a paused process has no effect.
func Pause(pid int) error { return syscall.Kill(pid, syscall.SIGSTOP) }

// Resume lets a paused process continue. Resuming a running process has no effect.
func Resume(pid int) error { return syscall.Kill(pid, syscall.SIGCONT) }

// TryLock locks a file exclusively until it is closed or this process exits. It returns false if the
// file is already locked, by this function or by bbolt.
func TryLock(f *os.File) (bool, error) {
	err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return false, nil
	}
	return err == nil, os.NewSyscallError("flock", err)
}

var userNames sync.Map // from user IDs to names, because each lookup reads the user database

// otherUser returns the value of Info.OtherUser for a process of this user ID.
func otherUser(uid uint32) string {
	if int(uid) == os.Geteuid() {
		return ""
	}
	if name, ok := userNames.Load(uid); ok {
		return name.(string)
	}
	name := strconv.FormatUint(uint64(uid), 10)
	if u, err := user.LookupId(name); err == nil {
		name = u.Username
	}
	userNames.Store(uid, name)
	return name
}
