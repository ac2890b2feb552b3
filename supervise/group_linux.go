package supervise

import (
	"fmt"
	"os"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"leasehold/supervise/proctree"
)

// The requests for the settings of a terminal.
const getSettings, setSettings = unix.TCGETS, unix.TCSETS

// dieWithParent makes a process get a KILL when the thread that starts it ends.
func dieWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }

// adoptOrphans makes this process the parent of its descendants whose parents have
// died. So nothing that they start can escape it, also if it leaves the group, the
// session and its parent, as a daemon does.
func adoptOrphans() { _ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) }

// ownProgram is this program, also after its file has been replaced.
func ownProgram() (string, error) { return "/proc/self/exe", nil }

// adoptCommand has nothing to do, because the command remains a descendant of the helpers.
func adoptCommand(int) {}

// sharesGroup says whether a signal to the process group of exec also reaches the command.
const sharesGroup = true

// prepareGuard leaves the guard in the monitor's group, so that the command begins there.
func prepareGuard() *syscall.SysProcAttr { return nil }

// resumeChildren continues the children of a process.
func resumeChildren(parent int) {
	for _, pid := range proctree.Children(parent) {
		_ = unix.Kill(pid, unix.SIGCONT)
	}
}

// group is a process group in its session.
type group struct{ group, session int }

func ownGroup() group {
	session, _ := unix.Getsid(0)
	return group{unix.Getpgrp(), session}
}

// leaveGroup takes the guard out of the caller's process group and session. In a session of
// its own it is also no parent from whose sight a shell's job could be continued: the system
// stops a group at a Control-Z only if it has one.
func (g *guard) leaveGroup() { _, _ = unix.Setsid() }

// members lists the live processes of the job.
func (g *guard) members() (live []process) {
	for _, pid := range proctree.Descendants(os.Getpid()) {
		if name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid)); err == nil && !proctree.Exiting(pid) {
			live = append(live, process{pid, strings.TrimSuffix(string(name), "\n")})
		}
	}
	return live
}

// waitForOrphans has nothing to wait for, because the guard adopts and reaps all orphans.
func (g *guard) waitForOrphans() {}

// signalGroup sends a signal to the command, and to those of its processes that are in its
// group.
func (g *guard) signalGroup(sig syscall.Signal) {
	for _, pid := range proctree.Descendants(os.Getpid()) {
		if group, err := unix.Getpgid(pid); err == nil && group == g.origin.group || pid == g.command.Process.Pid {
			_ = unix.Kill(pid, sig)
		}
	}
}

// signalAll sends a signal to every process, once.
func (g *guard) signalAll(sig syscall.Signal) {
	for _, pid := range proctree.Descendants(os.Getpid()) {
		_ = unix.Kill(pid, sig)
	}
}
