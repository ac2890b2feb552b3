package quit

import (
	"os"
	"os/signal"
	"syscall"
)

var kept = make(chan os.Signal, 1)

func init() {
	if !signal.Ignored(syscall.SIGQUIT) { // as for a job that a script runs in the background
		signal.Notify(kept, syscall.SIGQUIT)
	}
}

// Release ends the keeping, and reports whether a QUIT has come. Who wants the next one
// must have asked for it before.
func Release() bool {
	signal.Stop(kept)
	select {
	case <-kept:
		return true
	default:
		return false
	}
}
