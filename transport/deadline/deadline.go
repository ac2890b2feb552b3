package deadline

import (
	"sync"
	"time"
)

// Wait waits for a signal of cond, whose lock is held, or for the first of some moments.
// As in a net.Conn, the zero time stands for none.
func Wait(cond *sync.Cond, moments ...time.Time) {
	var first time.Time
	for _, m := range moments {
		if first.IsZero() || !m.IsZero() && m.Before(first) {
			first = m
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
