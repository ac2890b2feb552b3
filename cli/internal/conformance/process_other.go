//go:build !unix

package conformance

import "syscall"

// Run refuses to start on this system. The other declarations only let the package compile.
const canPauseProcesses = false

type signal int

const sigKill, sigStop, sigCont signal = 0, 1, 2

func (p *process) signalGroup(signal)         {}
func processAttributes() *syscall.SysProcAttr { return nil }
