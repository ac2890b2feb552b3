//go:build unix && !linux

package supervise

import (
	"errors"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	system "leasehold/internal/process"
)

// These systems cannot adopt orphans. The guard therefore leads a process group that contains the command,
// and each helper scans the process table for descendants that have left that group. Only macOS has such
// a table. A process of the job is in one of these states:
//
//	state       meaning                                        who finds it
//	grouped     it is in the guard's group                     a signal to that group
//	connected   its parent or the founder of its group is      the next scan
//	            known to belong to the job
//	known       the last scan has found it                     every later scan
//	escaped     it left the group and lost its parent          nobody
//	            between two scans
//
// These events can race:
//
//   - A signal of ours ends the parent of a connected process. The helpers scan before each signal.
//   - The command leaves the group, and then it exits or the guard is killed. The guard knows the command
//     from its start, and exec passes the command's process ID on to the monitor.
//   - The guard dies by its own KILL to the group. It sends that signal last, and the monitor then kills
//     and scans until nothing is left. Only the monitor reports that the job is gone.
//   - Exec is killed, so both helpers kill the job. Each has its own scans, so the monitor kills the guard
//     last. No process is killed before all are frozen, so either helper can finish.
//   - A helper is paused, and the ID of a known process is reused. A scan compares the start times,
//     and after a long pause it forgets a group in which it recognizes no process.

// The requests for the settings of a terminal.
const getSettings, setSettings = unix.TIOCGETA, unix.TIOCSETA

// Other systems have no such signal. There it is the guard alone that ends the
// command when leasehold was killed.
func dieWithParent(*syscall.SysProcAttr) {}

// sharesGroup says whether a signal to the process group of exec also reaches the command.
const sharesGroup = false

// scanPeriod is the longest time between two scans.
const scanPeriod = 200 * time.Millisecond

// family holds the processes of the job. A helper process has only one job.
var family system.Family

func adoptOrphans() {
	go func() {
		for range time.Tick(scanPeriod) {
			family.Scan()
		}
	}()
}

func adoptCommand(pid int) { family.Add(pid) }

// prepareGuard gives the guard a group of its own. That group must be in the foreground of the terminal
// if this process is, or the command would be stopped when it reads. Control-Z would then stop only that
// group, which the shell would not notice, so the guard and the command inherit an ignored TSTP.
func prepareGuard() *syscall.SysProcAttr {
	const stdin = 0
	signal.Ignore(syscall.SIGTSTP)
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

// members lists the live processes of the job.
func (g *guard) members() (live []process) {
	for _, p := range family.Scan() {
		live = append(live, process{p.PID, p.Name})
	}
	return live
}

// waitForOrphans returns when the guard is the last process of the job.
func (g *guard) waitForOrphans() {
	for len(family.Scan()) > 0 {
		time.Sleep(scanPeriod / 10)
	}
}

// awaitDelivery cannot see the signals that are pending on these systems.
func awaitDelivery() {}

// signalGroup sends a signal to the group, and to the command if it has left it.
func (g *guard) signalGroup(sig syscall.Signal) {
	family.Scan()
	g.signalGroupAnd(sig, nil)
}

// signalAll sends a signal to every process, once. It spares a process that a handler of the signal starts.
func (g *guard) signalAll(sig syscall.Signal) { g.signalGroupAnd(sig, family.Scan()) }

// signalGroupAnd sends a signal to the group, and to the command and the other processes if they have left it.
func (g *guard) signalGroupAnd(sig syscall.Signal, others []system.Member) {
	var pids []int
	if !closed(g.ended) { // afterwards, the command's process ID may belong to an unrelated process
		pids = append(pids, g.command.Process.Pid)
	}
	for _, p := range others {
		pids = append(pids, p.PID)
	}
	// The choice comes before the first signal, because a handler of that signal may leave the group.
	outside := map[int]bool{}
	for _, pid := range pids {
		if group, err := syscall.Getpgid(pid); err == nil && group != syscall.Getpgrp() {
			outside[pid] = true
		}
	}
	_ = syscall.Kill(0, sig)
	for pid := range outside {
		_ = syscall.Kill(pid, sig)
	}
}

// dying always returns false, so the end of a process is noticed only when it is reaped.
func dying(int) bool { return false }

// killAll kills the job, and then the guard with its group. The monitor reports it.
func (g *guard) killAll() (gone bool) {
	family.Kill()
	return syscall.Kill(0, syscall.SIGKILL) == nil
}

// killRemaining kills what is left of the job, and reports whether nothing is.
func killRemaining(group int) bool {
	defer takeTerminalBack(group)
	family.Add(group) // the guard may have died before the first scan
	family.KillAllBut(group)
	awaitGuard(group)
	for begun := time.Now(); time.Since(begun) < deathTimeout; time.Sleep(time.Millisecond) {
		found := family.Kill()
		if err := syscall.Kill(-group, syscall.SIGKILL); errors.Is(err, syscall.ESRCH) && !found {
			return true
		}
	}
	return false
}

// awaitGuard resumes the guard and gives it a moment to kill the processes that only it knows. All others
// must have been killed: the lease may end meanwhile, and an order that the guard reads late resumes a frozen job.
func awaitGuard(pid int) {
	const limit = 100 * time.Millisecond
	_ = syscall.Kill(pid, syscall.SIGCONT)
	for begun := time.Now(); time.Since(begun) < limit; time.Sleep(time.Millisecond) {
		if _, exists := system.Find(pid); !exists {
			return
		}
	}
}

func ownProgram() (string, error) { return os.Executable() }
