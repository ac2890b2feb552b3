package torture

import (
	"os/exec"
	"runtime"
	"syscall"
)

// starter returns a function that starts child processes, which are killed when this process exits
// for any reason. Each child has its own process group, so Ctrl-C reaches only this process.
//
// Linux kills a child when the thread that started it exits. All children are therefore started by
// one thread, which stays locked until done is closed.
func starter(done <-chan struct{}) (start func(*exec.Cmd) error) {
	type request struct {
		cmd    *exec.Cmd
		result chan error
	}
	requests := make(chan request)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		for {
			select {
			case r := <-requests:
				r.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
				r.result <- r.cmd.Start()
			case <-done:
				return
			}
		}
	}()
	return func(cmd *exec.Cmd) error {
		r := request{cmd, make(chan error, 1)}
		select {
		case requests <- r:
			return <-r.result
		case <-done:
			return errStopped
		}
	}
}
