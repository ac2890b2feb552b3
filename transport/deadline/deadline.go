package deadline

import (
	"sync"
	"time"
)

// Wait blocks until cond is signaled or the earliest of the deadlines passes. The caller must hold
// cond's lock. As in a net.Conn, the zero time means no deadline.
func Wait(cond *sync.Cond, deadlines ...time.Time) {
	var first time.Time
	for _, d := range deadlines {
		if first.IsZero() || !d.IsZero() && d.Before(first) {
			first = d
		}
	}
	if !first.IsZero() {
		timer := time.AfterFunc(time.Until(first), func() {
			cond.L.Lock()
			defer cond.L.Unlock()
			cond.Broadcast()
		})
		defer timer.Stop()
	}
	cond.Wait()
}
