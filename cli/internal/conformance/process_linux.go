package conformance

import "syscall"

// processAttributes starts a process group, and kills the process if the suite itself is killed.
func processAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
