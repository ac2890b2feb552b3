package supervise

import (
	"math"
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"leasehold/supervise/proctree"
)

// killAll kills all that the guard has started, and what those have started, until
// nothing is left. A process that forks while it is killed has children that the
// next round finds. It never gives up on what cannot be killed; the monitor does.
func (g *guard) killAll() (gone bool) {
	for begun := time.Now(); ; {
		g.origin.kill(proctree.Descendants(os.Getpid()))
		pause := 200 * time.Microsecond
		if time.Since(begun) > deathTimeout {
			pause = 100 * time.Millisecond
		}
		select {
		case <-g.empty:
			return true
		case <-time.After(pause):
		}
	}
}

// killRemaining kills what is left, in place of a guard that has died, or is dying, or does
// nothing. The guard is killed too; then the orphans come to this process. It reports whether nothing is
// left, which takes two empty lists in a row (see remaining). It gives up when the number of
// processes has not fallen for deathTimeout: a busy machine takes long to reap hundreds.
func killRemaining(guard int) bool {
	here := ownGroup()
	empty, fewest := 0, math.MaxInt
	for progress := time.Now(); time.Since(progress) < deathTimeout; time.Sleep(200 * time.Microsecond) {
		left := remaining(guard)
		if len(left) < fewest {
			progress, fewest = time.Now(), len(left)
		}
		if len(left) == 0 {
			if empty++; empty == 2 {
				return true
			}
			continue
		}
		empty = 0
		here.kill(left)
		for _, pid := range left {
			if pid != guard {
				_, _ = syscall.Wait4(pid, nil, syscall.WNOHANG, nil) // fails unless it is our child
			}
		}
	}
	return false
}

// remaining lists the processes of a command, the guard included unless it is exiting. A
// process that changes its parent during the call, from the guard to this one, can be
// missing. The next call finds it, also if it is dead by then and was not reaped.
//
// A guard that is exiting passes its orphans on, and does not reap its dead children.
// So these do not count. They can no longer have children that nobody sees: whoever is
// exiting does not fork, and its children are read afterwards.
func remaining(guard int) (left []int) {
	for _, child := range proctree.Children(os.Getpid()) {
		if child != guard || !proctree.Exiting(guard) {
			left = append(append(left, child), proctree.Descendants(child)...)
			continue
		}
		for _, child := range proctree.Children(guard) {
			if !proctree.Exiting(child) {
				left = append(left, child)
			}
			left = append(left, proctree.Descendants(child)...)
		}
	}
	return left
}

// kill kills processes of the command, and the process groups that they have founded:
// nobody can fork out of a group that is killed, but a process that forks and exits at
// once may be gone before its own turn comes. The group from which all began is the
// caller's too.
func (origin group) kill(pids []int) {
	for _, pid := range pids {
		group, err := unix.Getpgid(pid)
		session, errSession := unix.Getsid(pid)
		// All of another session are descendants of the one of them who began it. In
		// the caller's there are groups that are not the command's.
		if err == nil && errSession == nil && group != origin.group && (session != origin.session || slices.Contains(pids, group)) {
			_ = unix.Kill(-group, unix.SIGKILL)
		}
		_ = unix.Kill(pid, unix.SIGKILL)
	}
}

// dying reports whether a process has got a KILL, or is exiting for another reason.
func dying(pid int) bool { return proctree.Dying(pid) }
