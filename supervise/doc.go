// Package supervise runs a command under a lease, and ensures that no process of the command is
// still alive when the lease could be granted to another holder. It implements leasehold exec and
// leasehold elect.
//
// Start reading at run in job_unix.go. deadline_unix.go decides when to terminate the command
// before the lease is lost. A job is the command together with all processes that it starts, and
// grace_unix.go lists its states. Two helper processes, the monitor and the guard, watch over each
// job:
//
//	the caller: a shell, a script, make, cron, systemd
//	  └─ leasehold exec ────── renews the lease and sends each new deadline to the guard
//	       └─ monitor ──────── detects signals that are sent to the whole process group; kills
//	            │              the remaining processes if the guard is killed
//	            └─ guard ───── kills all its descendants when exec orders it, when the latest
//	                 │         deadline has passed, or when exec has died
//	                 └─ the command
//
// Every process except the guard is in the caller's process group, as if the caller had started the
// command directly. The command can therefore read from the terminal, or share it with a pager,
// without special handling. The guard leaves the group and the session as soon as it has started
// the command, so that a signal that stops or kills the whole group does not reach the guard.
//
// # Signals
//
//	from the terminal     The kernel sends these to the whole group: the caller, exec and the
//	(Control-C, -\, -Z,   command. Each process handles them as usual. Exec waits for the command
//	resize, hang-up)      and does not forward them, or the command would receive them twice.
//	to exec alone         Exec forwards these to the command's processes in its group.
//	(kill, terminate())   A second INT or TERM kills the whole job.
//
// The monitor distinguishes the two cases: a signal that the monitor also received was sent to the
// group. Control-Z stops exec too, and therefore the renewals. If exec is resumed in time, for
// example by fg, it still holds the lease. Otherwise the guard kills the stopped command at the
// deadline.
//
// # Termination
//
// Each process waits for its children. When the command has exited, the rest of the job has a grace
// period to finish, after which it is terminated. When no process is left, exec releases the lease.
// Exec then terminates in the same way as the command: with the same exit code, or by the same
// signal. A shell uses that status to decide whether Control-C should also abort its script. For
// the same reason, all other leasehold commands clean up after a signal and then terminate by that
// signal (see [EndBy]).
//
// The monitor and the guard exist because exec itself may be stopped or killed while the command
// continues. A parent-death signal alone would reach only the command's first process, and would
// not help when exec is stopped. On Linux both helpers adopt orphaned descendants, so a process
// remains their descendant even if it leaves its group and session and its parent exits. If the
// guard dies, the kernel kills the command and the monitor kills the rest of the job. Processes
// that the command started can therefore survive only if both helpers are killed.
//
// On other systems the helpers can reach only a process group. There the command runs in a separate
// group, which the guard leads and which is given control of the terminal (see group_other.go).
package supervise
