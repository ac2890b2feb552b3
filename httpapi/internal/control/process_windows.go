package control

import (
	"os"

	"golang.org/x/sys/windows"
)

// removeWhenClosed reopens the file, because Windows cannot delete a file that Go has opened normally.
func removeWhenClosed(f *os.File) (*os.File, error) {
	if err := f.Close(); err != nil {
		return nil, err
	}
	return os.OpenFile(f.Name(), os.O_RDWR|windows.O_FILE_FLAG_DELETE_ON_CLOSE, 0)
}

// killGroup kills only the script, because Windows cannot kill a process group.
func killGroup(script *os.Process) {
	_ = script.Kill() // fails if the script has exited
}

// wasKilled recognizes the exit code of [os.Process.Kill].
func wasKilled(script *os.ProcessState) bool { return script.ExitCode() == 1 }
