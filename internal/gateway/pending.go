package gateway

import (
	"context"
	"time"
)

// pending is a request that a node has not responded to yet.
//
// One goroutine checks all pending requests, so that thousands of waiters cost no timers. It runs
// while any request is pending. A request is abandoned only under the directory's mutex, and therefore
// never after its done function has returned.
type pending struct {
	node *node
	key  apiKey
	// anyNode is true if a follower can serve the request, so that it need not wait for a new leader.
	anyNode bool
	abandon context.CancelFunc
}

// watch abandons a request if its node is replaced before the caller calls done.
func (d *directory) watch(p *pending) (done func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pending[p] = true
	if !d.watching {
		d.watching = true
		go func() {
			for more := true; more; more = d.checkPending() {
				time.Sleep(probeInterval / 2)
			}
		}()
	}
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.pending, p)
	}
}

// checkPending abandons the requests whose nodes have been replaced, and starts the next probes. It
// reports whether any request is pending.
func (d *directory) checkPending() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.pending) == 0 {
		d.watching = false
		return false
	}
	var key apiKey // the key of an arbitrary request
	best := d.bestLocked()
	for p := range d.pending {
		key = p.key
		if d.isReplacedLocked(p.node, best, p.anyNode) {
			p.abandon()
		}
	}
	d.probeAllLocked(key)
	return true
}
