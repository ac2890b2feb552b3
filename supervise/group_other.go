//go:build unix && !linux

package supervise

import (
	"errors"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The requests for the settings of a terminal.
const getSettings, setSettings = unix.TIOCGETA, unix.TIOCSETA

// Other systems have no such signal. There it is the guard alone that ends the
// command when leasehold was killed.
func dieWithParent(*syscall.SysProcAttr) {}

// Nor does anything adopt orphans or tell children. There a process group is all that can
// be reached. So the guard leads one, in which the command is, too.

func adoptOrphans() {}

// guardAttributes: a group of its own. It must be in the foreground of the terminal if this
// process is, or the command would be stopped when it reads.
func guardAttributes() *syscall.SysProcAttr {
	const stdin = 0
	foreground, err := unix.IoctlGetInt(stdin, unix.TIOCGPGRP)
	return &syscall.SysProcAttr{Setpgid: true, Foreground: err == nil && foreground == unix.Getpgrp(), Ctty: stdin}
}

// takeTerminalBack brings this process to the foreground again.
func takeTerminalBack(from int) {
	const stdin = 0
	if foreground, err := unix.IoctlGetInt(stdin, unix.TIOCGPGRP); err != nil || foreground != from {
		return
	}
	// A process in the background is stopped when it does this, unless it ignores it.
	signal.Ignore(syscall.SIGTTOU)
	_ = unix.IoctlSetPointerInt(stdin, unix.TIOCSPGRP, unix.Getpgrp())
	signal.Reset(syscall.SIGTTOU)
}

// resumeChildren cannot find them.
func resumeChildren(int) {}

type group struct{}

func ownGroup() group { return group{} }

func (g *guard) leaveGroup() {}

// waitForOrphans returns when the guard is the last process of its group.
func (g *guard) waitForOrphans() {
	for len(g.processes()) > 0 {
		time.Sleep(10 * time.Millisecond)
	}
}

// awaitDelivery cannot see the signals that are pending on these systems.
func awaitDelivery() {}

// signalGroup sends a signal to the group, and to the command if it has left it.
func (g *guard) signalGroup(sig syscall.Signal) {
	_ = syscall.Kill(0, sig)
	if closed(g.ended) {
		return // the command's process ID may now belong to an unrelated process
	}
	if group, err := syscall.Getpgid(g.command.Process.Pid); err == nil && group != syscall.Getpgrp() {
		_ = g.command.Process.Signal(sig)
	}
}

func (g *guard) signalAll(sig syscall.Signal) { g.signalGroup(sig) }

// dying: that the guard is no more is noticed when it is reaped.
func dying(int) bool { return false }

// killAll kills the group, the guard included. The monitor reports it.
func (g *guard) killAll() (gone bool) { return syscall.Kill(0, syscall.SIGKILL) == nil }

// killRemaining kills what is left of the group, and reports whether nothing is.
func killRemaining(group int) bool {
	defer takeTerminalBack(group)
	for begun := time.Now(); time.Since(begun) < deathTimeout; time.Sleep(time.Millisecond) {
		if err := syscall.Kill(-group, syscall.SIGKILL); errors.Is(err, syscall.ESRCH) {
			return true
		}
	}
	return false
}

func ownProgram() (string, error) { return os.Executable() }
