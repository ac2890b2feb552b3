package main

import "syscall"

// dieWithParent has the kernel kill a node if this program ends without cleaning up, for example
// by SIGKILL, SIGPIPE or a panic.
func dieWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
