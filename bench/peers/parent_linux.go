package main

import "syscall"

// dieWithParent returns attributes that make the kernel kill a node if this program exits without
// cleaning up, for example after SIGKILL, SIGPIPE or a panic.
func dieWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
