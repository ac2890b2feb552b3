package supervise

import (
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// EndBy terminates this process by a signal that it has caught, or that has ended its command. A
// shell that was interrupted together with its child stops only if the child dies by the signal.
// After a normal exit, with any code, the shell assumes that the signal was handled. EndBy returns
// if the signal cannot terminate the process, as is the case for PID 1 in a container.
func EndBy(sig syscall.Signal) {
	// Where this program stands is of no interest to whoever has stopped it.
	_ = unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{})
	// Go's runtime has an action of its own for some signals, also after signal.Reset: a
	// trace, or none. All zeros is the system's.
	var byDefault [64]byte
	const sizeOfSet = 8
	_, _, _ = unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(sig), uintptr(unsafe.Pointer(&byDefault)), 0, sizeOfSet, 0, 0)
	if os.Getpid() != 1 && unix.Kill(os.Getpid(), sig) == nil {
		time.Sleep(100 * time.Millisecond) // another thread may be the one that gets it
	}
}
