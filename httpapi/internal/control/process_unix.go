//go:build unix

package control

import (
	"errors"
	"os"
	"syscall"
)

// removeWhenClosed arranges that a file disappears when no process has it open any longer. On an
// error it closes the file.
func removeWhenClosed(f *os.File) (*os.File, error) {
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// killGroup kills the script and the commands that it is waiting for. The nodes that it has started
// are in other process groups.
func killGroup(script *os.Process) {
	_ = syscall.Kill(-script.Pid, syscall.SIGKILL) // fails if all of them have exited
}

func wasKilled(script *os.ProcessState) bool { return !script.Exited() }
