//go:build !unix

package process

import "syscall"

// Supported is false, so callers refuse to run. The other declarations only let the package compile.
const Supported = false

type signal int

const sigKill, sigStop, sigCont signal = 0, 1, 2

func (p *Process) signalGroup(signal)         {}
func processAttributes() *syscall.SysProcAttr { return nil }
