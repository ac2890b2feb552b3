package child

import "syscall"

// dieWithParent makes the kernel send SIGKILL to the child when the thread that started it exits.
func dieWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }
