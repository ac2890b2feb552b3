//go:build unix

package process

import "syscall"

// Supported reports whether this system can pause and kill groups of processes.
const Supported = true

type signal = syscall.Signal

const sigKill, sigStop, sigCont, sigTerm = syscall.SIGKILL, syscall.SIGSTOP, syscall.SIGCONT, syscall.SIGTERM

func (p *Process) signalGroup(s signal) {
	if p.cmd.SysProcAttr == nil { // the process has no group of its own
		_ = p.cmd.Process.Signal(s) // it may have exited
		return
	}
	_ = syscall.Kill(-p.cmd.Process.Pid, s) // the group may be gone
}

// stopListening makes all copies of a socket stop listening. Some systems refuse to do that.
func stopListening(socket uintptr) { _ = syscall.Shutdown(int(socket), syscall.SHUT_RDWR) }
