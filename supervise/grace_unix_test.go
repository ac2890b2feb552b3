//go:build unix

package supervise

import (
	"os"
	"os/exec"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/client/clienttest"
)

// The command exits with 0, and a TERM to the whole group ends the remaining processes directly. The
// job counts as interrupted only if the first TERM arrives after the command has exited.
func TestJob_OnlyASignalAfterTheExitInterruptsIt(t *testing.T) {
	const ( // events
		term = 'T' // exec receives TERM
		exit = 'E' // the guard reports the command's exit
		gone = 'G' // the guard reports that no process is left
		wait = '.' // a time much shorter than repeatWindow passes
	)
	for events, want := range map[string]syscall.Signal{
		"E.G":    0,
		"T.E.G":  0, // the command has handled the signal
		"TE.G":   0,
		"T.E.TG": 0, // timeout(1) sends its signal twice
		"E.T.G":  syscall.SIGTERM,
		"E.TG":   syscall.SIGTERM,
	} {
		for _, runTime := range []time.Duration{0, time.Second} {
			synctest.Test(t, func(t *testing.T) {
				l, err := clienttest.NewServer(t).Client("a").Acquire(t.Context(), "x", client.AcquireOptions{})
				if err != nil {
					t.Fatal(err)
				}
				self, _ := os.FindProcess(os.Getpid()) // stands in for the helpers, which only receive CONT
				reports, arriving := make(chan message, 3), make(chan syscall.Signal, 2)
				j := &job{lease: l, grace: time.Hour, reports: reports, monitor: &exec.Cmd{Process: self}, guard: self.Pid}
				go func() {
					time.Sleep(runTime)
					for _, event := range events {
						switch event {
						case term:
							arriving <- syscall.SIGTERM
						case exit:
							reports <- message{word: reportEnded}
						case gone:
							reports <- message{word: reportFinished}
							reports <- message{word: reportGone}
						case wait:
							time.Sleep(time.Millisecond)
						}
					}
				}()
				if got := j.wait(new(Signals), arriving); got.Signal != want {
					t.Errorf("%s after %v: the job ends with %+v, want signal %d", events, runTime, got.Status, want)
				}
			})
		}
	}
}
