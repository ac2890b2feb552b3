// Package cli implements the leasehold command line. It parses flags, calls package client, and
// prints tables or JSON. Each top-level command is defined in a file that is named after it. Start
// reading at acquire.go, which is a typical command. The packages under internal implement the
// larger commands for labs, exercises and conformance tests.
//
//	Main ──▶ program.run ──▶ interspersed ──▶ urfave/cli ──▶ the command's action
//
// Main catches signals, and interspersed moves flags in front of arguments. An action returns an
// error, which exit.go turns into a message and an exit code.
//
// Commands print with plain.Fprintf, or as a table or JSON (print.go), and all of their output passes
// through a plain.Writer. Text from a file or a server therefore cannot control the terminal or forge
// a line. The command that exec and elect run writes to the process's streams directly.
//
// The serve command has four files: serve.go has its flags, serve_run.go starts and stops the
// node, serve_process.go handles logging, memory limits and systemd, and serve_control.go checks
// the flag --lab-control.
//
// Exit codes:
//
//	0      success
//	1      error, including a request that may or may not have been applied
//	2      invalid command line
//	75     the lease was not acquired, because it is held
//	78     serve: the node was removed, is a stale copy, has diverged, or has found a conflict
//	123    the lease was lost: the grant with this token or request ID has ended
//	125    no server was reachable, or none could serve the request
//	128+n  ended by signal n
//
// exec and elect exit with the code of the command that they run, 128+n if signal n ended it, 126
// or 127 if it could not be started, 123 if its lease was lost, and 125 for any failure of
// leasehold itself. Package supervise runs that command.
//
// torture, conformance and exercise report their verdicts with exit codes of their own, which
// their help texts list.
package cli
