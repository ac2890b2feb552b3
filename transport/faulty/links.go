package faulty

import (
	"container/list"
	"context"
	"net"
	"sync"
	"time"

	"leasehold/faults"
	"leasehold/faults/lab"
)

// Links tracks all connections of a node and the peers at their other ends.
type Links struct {
	injector *lab.Injector
	listed   func() map[string]string // returns the known nodes, as a map from ID to address
	unwatch  func()                   // unsubscribes from the injector's changes

	mu        sync.Mutex // guards the fields below
	conns     map[*Conn]struct{}
	ids       map[string]string // node IDs by address, learned from Hellos
	closed    bool
	lingering list.List      // each *Conn that is closed, but whose last packets a fault holds back; oldest first
	wg        sync.WaitGroup // the send and receive goroutines of all connections
}

// New returns a Links without connections, or nil if injector is nil. The function listed returns
// the known nodes, as a map from ID to address.
func New(injector *lab.Injector, listed func() map[string]string) *Links {
	if injector == nil {
		return nil
	}
	l := &Links{injector: injector, listed: listed, conns: make(map[*Conn]struct{}), ids: make(map[string]string)}
	l.unwatch = injector.Watch(l.wake)
	return l
}

// Wrap returns a connection that is subject to injected faults. No fault affects the connection
// until [Conn.SetPeer] is called.
func (l *Links) Wrap(underlying net.Conn) *Conn {
	c := &Conn{Conn: underlying, links: l, created: time.Now()}
	c.changed = sync.NewCond(&c.mu)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns[c] = struct{}{}
	return c
}

// linger records that a closed Conn keeps its underlying connection open.
func (l *Links) linger(c *Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.lingers = l.lingering.PushBack(c)
}

// remove unregisters a Conn whose underlying connection is closed.
func (l *Links) remove(c *Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, c)
	if c.lingers != nil {
		l.lingering.Remove(c.lingers)
		c.lingers = nil
	}
}

// start runs f on a new goroutine, unless Close has been called. It reports whether f was started.
func (l *Links) start(f func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed {
		l.wg.Go(f)
	}
	return !l.closed
}

// wake makes every connection check the faults again.
func (l *Links) wake() {
	for _, c := range l.all() {
		c.wake()
	}
}

func (l *Links) all() (list []*Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.conns {
		list = append(list, c)
	}
	return list
}

// Close aborts all remaining connections and waits for their goroutines.
func (l *Links) Close() {
	if l == nil {
		return
	}
	l.unwatch()
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	for _, c := range l.all() {
		c.abort()
	}
	l.wg.Wait()
}

// AbortClosed frees the file descriptors of closed connections whose last packets a fault holds back, until
// fewer than limit underlying connections are open.
func (l *Links) AbortClosed(limit int) {
	if l == nil {
		return
	}
	for {
		l.mu.Lock()
		oldest, isFull := l.lingering.Front(), len(l.conns) >= limit
		l.mu.Unlock()
		if oldest == nil || !isFull {
			return
		}
		oldest.Value.(*Conn).abort()
	}
}

// SetID records which node is at an address.
func (l *Links) SetID(address, id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ids[address] = id
}

// peerAt returns the ID of the node at an address, or "" if the ID is unknown. An unknown node is
// affected only by faults that apply to all nodes.
func (l *Links) peerAt(address string) string {
	l.mu.Lock()
	id := l.ids[address]
	l.mu.Unlock()
	if id != "" {
		return id
	}
	for id, at := range l.listed() {
		if at == address && id != at { // An address that is its own key belongs to no known node.
			return id
		}
	}
	return ""
}

// Handshake waits as long as the current faults would delay a TCP handshake with address. It
// returns the ID of the node that is expected at that address.
func (l *Links) Handshake(ctx context.Context, address string) (peer string, err error) {
	if l == nil {
		return "", nil
	}
	peer = l.peerAt(address)
	if err := l.Pass(ctx, peer, faults.Out); err != nil {
		return "", err
	}
	return peer, l.Pass(ctx, peer, faults.In)
}

// Pass waits as long as the faults would hold back a packet that is sent now on a new connection,
// or until ctx ends.
func (l *Links) Pass(ctx context.Context, peer string, d faults.Direction) error {
	packet := segment{sent: time.Now(), delays: l.delays(peer, d)}
	for counted := false; ; {
		held, left := l.blocked(peer, d, time.Now()), faults.DurationLimit
		if held == nil {
			if left = time.Until(packet.due()); left <= 0 {
				return nil
			}
			held = packet.delayedBy()
		}
		if !counted {
			l.injector.CountHeldBack()
			counted = true
		}
		timer := time.NewTimer(left)
		select {
		case <-held.Over():
		case <-timer.C:
		case <-ctx.Done():
		}
		timer.Stop()
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
}

// blocked returns a fault that currently blocks a connection created at the given time, or nil if
// there is no such fault. A [faults.Cut] blocks all connections, and a [faults.Jam] blocks only the
// connections that existed when the fault began.
func (l *Links) blocked(peer string, d faults.Direction, created time.Time) *lab.Active {
	for a := range l.injector.OnLink(peer, d) {
		switch a.Fault.Kind {
		case faults.Cut:
			return a
		case faults.Jam:
			if !created.After(a.Begun) {
				return a
			}
		}
	}
	return nil
}

// retransmission is the initial TCP retransmission timeout. It doubles after each further loss, up
// to maxRetransmission.
const (
	retransmission    = 200 * time.Millisecond
	maxRetransmission = 32 * retransmission
)

// delays returns the delays that the active faults add to a segment that is sent now.
func (l *Links) delays(peer string, d faults.Direction) (all []delay) {
	for a := range l.injector.OnLink(peer, d) {
		by := time.Duration(0)
		switch f := a.Fault; f.Kind {
		case faults.Delay:
			by = f.Delay()
			if f.JitterMillis > 0 {
				by += time.Duration(l.injector.Random(int64(f.Jitter()) + 1))
			}
		case faults.Loss:
			// A retransmission after the end of the fault is never lost.
			for timeout := retransmission; l.injector.Random(100) < f.Percent && by < a.Remaining(); timeout = min(2*timeout, maxRetransmission) {
				by += timeout
			}
		}
		if by > 0 {
			all = append(all, delay{a, by})
		}
	}
	return all
}
