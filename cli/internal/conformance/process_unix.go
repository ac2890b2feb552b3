//go:build unix

package conformance

import "syscall"

const canPauseProcesses = true

type signal = syscall.Signal

const sigKill, sigStop, sigCont = syscall.SIGKILL, syscall.SIGSTOP, syscall.SIGCONT

func (p *process) signalGroup(s signal) {
	_ = syscall.Kill(-p.cmd.Process.Pid, s) // the group may be gone
}
