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
//	event                   what happens
//	Control-C, Control-\,   The kernel sends the signal to the whole group: the caller, exec and
//	or the terminal is      the command. Exec does not forward it, or the command would receive it
//	resized or closed       twice. Exec waits for the command.
//
//	Control-Z               Both exec and the command stop, and so do the renewals. If they are
//	                        resumed in time, for example by fg, they keep the lease. Otherwise the
//	                        guard kills the stopped command at the deadline, and exec exits with 123.
//
//	a signal to exec        Exec forwards HUP, INT, QUIT, TERM, USR1, USR2 and WINCH to the command
//	alone, as from kill     and to its descendants in the same group. After the first four of these
//	                        signals, it also resumes any of these processes that are stopped. It
//	                        keeps renewing the lease until the job has ended.
//
//	a second INT or TERM    Exec kills the whole job. A signal that arrives twice within 0.2 s
//	to exec alone           counts only once. Control-C does not count, because the command
//	                        receives it too.
//
//	INT, QUIT or TERM in    The grace period ends immediately. If the command had exited with 0,
//	the grace period        exec ends by that signal, because the job is unfinished. On macOS,
//	                        Control-C reaches the remaining processes but does not end the period.
//
//	HUP during the wait     Exec ends. Elect ignores the signal if it has no terminal, as after a
//	for the lease           logout, so that reloading a service does not end the instances that are
//	                        waiting. hangup.go has the exact rule.
//
// The monitor finds out who received a signal: a signal that the monitor also received was sent to
// the group. If the helpers and the command were paused too, and the deadline has passed, the guard
// kills the command immediately after they resume.
//
// # Termination
//
// Each process waits for its children. When the command has exited, the rest of the job has a grace
// period to finish, after which it is terminated. When no process is left, exec releases the lease,
// unless the job needs its lock delay (interruption_unix.go).
//
// Finally, exec terminates in the same way as the command: with the same exit code, or by the same
// signal. A shell uses that status to decide whether Control-C should also abort its script. For
// the same reason, all other leasehold commands clean up after a signal and then terminate by that
// signal (see [EndBy]). If exec has stopped the command because the lease was lost, it restores the
// previous settings of the terminal and exits with 123.
//
// The monitor and the guard exist because exec itself may be stopped or killed while the command
// continues. A parent-death signal alone would reach only the command's first process, and would
// not help when exec is stopped. On Linux both helpers adopt orphaned descendants, so a process
// remains their descendant even if it leaves its group and session and its parent exits. If the
// guard dies, the kernel kills the command and the monitor kills the rest of the job. Processes
// that the command started can therefore survive only if both helpers are killed.
//
// On other systems the command runs in a separate process group, which the guard leads and which is
// given control of the terminal. That group ignores Control-Z, and a signal to the group of exec counts
// as a signal to exec alone. group_other.go explains how the helpers find processes that leave the group.
package supervise
