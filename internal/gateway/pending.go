package gateway

import (
	"context"
	"time"
)

// checkInterval is the time between two checks, and the least time that a request gets. A request that
// was just redirected may know more about the leader than the directory does.
const checkInterval = probeInterval / 2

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

	// The directory's mutex guards these fields.
	since   time.Time // when the request was sent
	refused bool      // a node has refused key
}

// watch abandons a request if its node is replaced before the caller calls done.
func (d *directory) watch(p *pending) (done func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	p.since = time.Now()
	d.pending[p] = true
	if !d.watching {
		d.watching = true
		go func() {
			for more := true; more; more = d.checkPending() {
				time.Sleep(checkInterval)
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
	var key apiKey // the key of any request, but preferably a key that no node has refused
	best := d.bestLocked()
	for p := range d.pending {
		if d.findLocked(func(n *node) bool { return n.hasRefused(p.key) }) != nil {
			p.refused = true
		}
		if !p.refused || key == (apiKey{}) {
			key = p.key
		}
		if time.Since(p.since) >= checkInterval && d.isReplacedLocked(p.node, best, p.anyNode) {
			p.abandon()
		}
	}
	d.probeAllLocked(key)
	return true
}
