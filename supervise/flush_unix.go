//go:build unix

package supervise

import (
	"os"
	"os/signal"
	"syscall"
)

// flush returns when every signal that was sent to this process before the call has been handled.
// On a busy machine that can take any time, so flush waits for each of the three steps: from the
// kernel to Go's handler, from there to s.arriving, and from there to Handle.
func (s *Signals) flush() {
	if !s.catches {
		return
	}
	awaitDelivery()
	// Stop returns only after all signals that Go's handler has seen are in their channels. PIPE is
	// caught in any case, so this registration changes nothing.
	barrier := make(chan os.Signal, 1)
	signal.Notify(barrier, syscall.SIGPIPE)
	signal.Stop(barrier)
	reached := make(marker)
	s.arriving <- reached
	<-reached
}
