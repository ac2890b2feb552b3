//go:build !unix

package control

import (
	"os"
	"syscall"
)

func ownSession() *syscall.SysProcAttr { return nil }

func killGroup(script *os.Process) {
	_ = script.Kill() // fails if the script has exited
}

func hideDescriptors() {}
