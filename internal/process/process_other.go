//go:build !unix

package process

import "syscall"

// Supported is false, because a process can be killed here, but not paused, and its children survive.
const Supported = false

type signal int

const sigKill, sigStop, sigCont, sigTerm signal = 0, 1, 2, 3

func (p *Process) signalGroup(s signal) {
	if s == sigKill || s == sigTerm {
		_ = p.cmd.Process.Kill() // the process may have exited
	}
}

func processAttributes() *syscall.SysProcAttr { return nil }

// stopListening has nothing to do, because a child does not inherit sockets here.
func stopListening(uintptr) {}
