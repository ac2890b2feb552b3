package process

import "syscall"

// processAttributes starts a process group, and kills the process if this program is killed.
func processAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
