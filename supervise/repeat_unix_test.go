//go:build unix

package supervise

import (
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// timeout(1) sends its signal twice, which must count as one request to stop. This table says whether a
// signal that is repeated after a delay is a second request. The tests use virtual time, because a busy
// machine can delay a real signal beyond repeatWindow.
var isSecondRequest = map[time.Duration]bool{
	0:                      false,
	199 * time.Millisecond: false,
	201 * time.Millisecond: true,
}

func TestJob_RepeatedSignal_KillsOnlyAsASecondRequest(t *testing.T) {
	for delay, want := range isSecondRequest {
		synctest.Test(t, func(t *testing.T) {
			r, w, err := os.Pipe()
			if err != nil {
				t.Fatal(err)
			}
			defer closeAll(r, w)
			self, _ := os.FindProcess(os.Getpid()) // stands in for the helpers, which only receive CONT
			j := &job{orders: w, monitor: &exec.Cmd{Process: self}, guard: self.Pid}
			j.forward(syscall.SIGTERM)
			time.Sleep(delay)
			j.forward(syscall.SIGTERM)
			if killed := !j.killed.IsZero(); killed != want {
				t.Errorf("a second TERM after %v killed the job: %v, want %v", delay, killed, want)
			}
		})
	}
}

// A process without a job leaves a second request to the system, which terminates the process. USR1
// stands in for the repeated signal, because it does not terminate the test.
func TestSignals_RepeatedSignal_IsCaughtUnlessItIsASecondRequest(t *testing.T) {
	for delay, want := range isSecondRequest {
		_, s := NewSignals(t.Context())
		s.notify(syscall.SIGUSR1)
		defer signal.Stop(s.arriving)
		// These channels are made outside the bubble, so virtual time stands still while the test waits for them.
		witness, late := make(chan os.Signal, 1), time.After(time.Minute)
		signal.Notify(witness, syscall.SIGUSR1)
		synctest.Test(t, func(t *testing.T) {
			s.Handle(syscall.SIGINT)
			time.Sleep(delay)
			if err := syscall.Kill(os.Getpid(), syscall.SIGUSR1); err != nil {
				t.Fatal(err)
			}
			select {
			case <-witness:
			case <-late:
				t.Fatal("the signal did not arrive")
			}
			signal.Stop(witness) // returns after the signal has been sent to all channels
			if missed := len(s.arriving) == 0; missed != want {
				t.Errorf("a second signal after %v was left to the system: %v, want %v", delay, missed, want)
			}
		})
	}
}
