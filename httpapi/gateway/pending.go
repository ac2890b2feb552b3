package gateway

import (
	"context"
	"io"
	"time"
)

// checkInterval is the time between two checks, and the least time that a request gets. A request that
// was just redirected may know more about the leader than the directory does.
const checkInterval = probeInterval / 2

// pending is a request for which the gateway is waiting at a node: first for the headers of the response,
// and then during each read of its body. A request is not pending while the gateway writes to its client,
// so a slow reader is never cut off. A client sees an abandoned body as a broken connection.
//
// One goroutine checks all pending requests, and runs
// while any request is pending. A request is abandoned only under the directory's mutex, and therefore
// never after its done function has returned.
type pending struct {
	node *node
	key  apiKey
	// anyNode is true if a follower can serve the request, so that it need not wait for a new leader.
	anyNode bool
	// hasResponse is true once the headers have arrived. It changes only between two calls of watch.
	hasResponse bool
	// isStream is true for a response without an end. It is set together with hasResponse.
	isStream bool
	abandon  context.CancelFunc

	// The directory's mutex guards these fields.
	since   time.Time // when the request was sent, or the current read began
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
		if d.isStuckLocked(p, best) {
			p.abandon()
		}
	}
	d.probeAllLocked(key)
	return true
}

// isStuckLocked reports whether best can serve a request that its own node cannot finish.
func (d *directory) isStuckLocked(p *pending, best *node) bool {
	waited := time.Since(p.since)
	if !p.hasResponse {
		return waited >= checkInterval && d.isReplacedLocked(p.node, best, p.anyNode)
	}
	// Any node that follows a leader can continue a stream, whose heartbeats prove nothing. A download
	// continues while it arrives, because it may fill the link and delay the probes.
	isCutOff := time.Since(p.node.knewLeaderAt) >= probeTimeout && (p.isStream || waited >= probeTimeout)
	return isCutOff && best != nil && best != p.node && best.leads()
}

// watchedBody is the body of a response. Its request is pending during each read.
type watchedBody struct {
	io.ReadCloser
	nodes   *directory
	request *pending
}

func (b watchedBody) Read(into []byte) (int, error) {
	done := b.nodes.watch(b.request)
	defer done()
	return b.ReadCloser.Read(into)
}
