//go:build unix

package control

import (
	"os"
	"strconv"
	"syscall"
)

// ownSession detaches the script from this process's terminal and process group.
func ownSession() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

// killGroup kills the script and the commands that it is waiting for. The nodes that it has started
// are in other process groups.
func killGroup(script *os.Process) {
	_ = syscall.Kill(-script.Pid, syscall.SIGKILL) // fails if all of them have exited
}

// hideDescriptors keeps child processes from inheriting the descriptors that this process has
// inherited. Go does this only for the descriptors that it opens itself.
func hideDescriptors() {
	entries, _ := os.ReadDir("/dev/fd") // without this directory, the descriptors cannot be listed
	for _, e := range entries {
		if fd, err := strconv.Atoi(e.Name()); err == nil && fd > syscall.Stderr {
			syscall.CloseOnExec(fd)
		}
	}
}
