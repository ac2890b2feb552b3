//go:build unix

package supervise

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// sessionLeaderRuns reports whether another process leads the session of this process, and has not exited.
func sessionLeaderRuns() bool {
	leader, err := unix.Getsid(0) // 0 if the leader is outside this PID namespace
	if err != nil || leader == 0 || leader == os.Getpid() {
		return false
	}
	return !errors.Is(unix.Kill(leader, 0), unix.ESRCH) && !dying(leader)
}

// settings are those of the terminal, nil if there is none.
type settings struct{ *unix.Termios }

func terminalSettings() (s settings) {
	if terminal, err := os.Open("/dev/tty"); err == nil {
		defer terminal.Close()
		s.Termios, _ = unix.IoctlGetTermios(int(terminal.Fd()), getSettings)
	}
	return s
}

// restore undoes what a command has changed that was killed while it asked for a password, or
// showed an editor. A shell does that only after a program that a signal has ended. In the
// background the terminal is somebody else's.
func (s settings) restore() {
	if s.Termios == nil {
		return
	}
	terminal, err := os.Open("/dev/tty")
	if err != nil {
		return
	}
	defer terminal.Close()
	fd := int(terminal.Fd())
	if foreground, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP); err == nil && foreground == unix.Getpgrp() {
		_ = unix.IoctlSetTermios(fd, setSettings, s.Termios)
	}
}
