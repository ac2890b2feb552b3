// Package supervise runs a command under a lease, and sees to it that nothing of the
// command is alive when the lease could be granted to somebody else.
//
// Its nouns: a job is the command with all that it starts; the monitor and the guard are
// two helper processes that watch over it; Signals are those that this process gets, and
// may forward to a job; a [Result] is how the command ended.
//
//	the caller: a shell, a script, make, cron, systemd
//	  └─ leasehold exec ────── renews the lease; tells the guard the deadline
//	       └─ monitor ──────── knows which signals the whole process group gets; kills what
//	            │              is left if the guard is killed
//	            └─ guard ───── kills all below it when the command has ended, when the
//	                 │         last deadline that it was sent has passed, or when exec is gone
//	                 └─ the command
//
// All but the guard are in the caller's process group, as if the caller had started the
// command itself. So nothing has to be done for the command to read from the terminal, or
// to share it with a pager. The guard leaves group and session as soon as it has started
// the command: what stops or kills the whole group must not reach it.
//
// # Signals
//
//	from the terminal     The kernel sends them to the whole group: the caller, exec and the
//	(Control-C, -\, -Z,   command. Each does what it does with them. Exec waits for the
//	resize, hang-up)      command, and forwards nothing, or the command would get them twice.
//	for exec alone        Exec forwards them to the processes of the command in its group.
//	(kill, terminate())   A second INT or TERM kills all.
//
// The monitor tells these two apart: what it got too was for the group. A Control-Z stops
// exec as well, and with it the renewals. If exec is continued in time, by fg for example,
// it still has the lease; otherwise the guard kills the stopped command at the deadline.
//
// # The end
//
// Each process waits for those below. When the command has ended, the guard kills what is
// left of it, exec releases the lease, and then ends as the command did: with its exit code,
// or by the same signal. A shell that waits for a program decides by that whether a Control-C
// was for the script too. All other commands of leasehold also clean up and then end by
// the signal that has ended them (EndBy).
//
// Monitor and guard are there because exec itself may be stopped or killed while the
// command goes on. A parent-death signal alone would reach only the command itself, and not
// help when exec is stopped. On Linux each of them adopts the orphans below it: whatever
// leaves the group, the session and its parent stays among its descendants. The kernel
// kills the command when the guard dies, and the monitor does the rest. So only if both are
// killed do processes that the command had started survive. On other systems a process
// group is all that can be reached. There the command has one of its own, which the guard
// leads and to which the terminal is given (group_other.go).
//
// When the command is ended, before its lease is lost, stands in deadline_unix.go.
package supervise
