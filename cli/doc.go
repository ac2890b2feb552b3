// Package cli implements the leasehold command line. It parses flags, calls package client, and
// prints tables or JSON. Each top-level command is defined in a file that is named after it, and is
// listed in program.commands. Start reading at get.go, which is a short model for a new command. The
// packages under internal implement the larger commands for labs. The checks of exercises are in the
// directory grading, and the conformance suite is in client/conformance.
//
//	Main ──▶ program.run ──▶ interspersed ──▶ urfave/cli ──▶ the command's action
//
// Main catches signals, and interspersed moves flags in front of arguments. An action returns an
// error, which exit.go turns into a message and an exit code.
//
// Commands print with plain.Fprintf, or as a table or JSON (print.go), and all of their output passes
// through a plain.Writer. Text from a file or a server therefore cannot control the terminal or forge
// a line. The command that exec and elect run writes to the process's streams directly.
// output_queue.go keeps a stalled reader from blocking a node, exec or elect.
//
// The serve command has four files: serve.go has its flags, serve_run.go starts and stops the
// node, serve_process.go handles logging, memory limits and systemd, and serve_control.go checks
// the flag --lab-control.
//
// The help texts are the reference for commands, flags and exit codes. The exit codes that all
// commands share are listed in run.go. Package supervise runs the command of exec and elect.
package cli
