//go:build unix && !aix && !solaris

package fence

import (
	"errors"
	"io"
	"os"
	"syscall"
)

// lockFile opens or creates a file, and locks it until it is closed or the process ends.
func lockFile(path string) (io.Closer, error) {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o666)
	if err != nil {
		return nil, err
	}
	err = syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if err == nil {
		return lockedFile{file}, nil
	}
	file.Close()
	if err == syscall.EWOULDBLOCK {
		return nil, errLocked
	}
	return nil, os.NewSyscallError("flock", err)
}

type lockedFile struct{ *os.File }

// Close unlocks the file first, because a child process shares the lock while it is being started.
func (f lockedFile) Close() error {
	return errors.Join(syscall.Flock(int(f.Fd()), syscall.LOCK_UN), f.File.Close())
}
