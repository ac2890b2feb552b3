package work

import (
	"context"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
)

// Dial opens a connection, like [net.Dialer.DialContext].
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// pauser pauses all connections of a worker. During a pause, reads and writes block, as if the
// process had been stopped.
type pauser struct {
	conns *atomic.Uint64 // numbers the connections, so that the history shows which reads shared one

	mu           sync.Mutex
	changed      *sync.Cond // signaled when a pause ends or readsBlocked changes
	pauses       int        // number of pauses in progress
	readsBlocked bool       // reads block, but writes continue
}

func newPauser(conns *atomic.Uint64) *pauser {
	p := &pauser{conns: conns}
	p.changed = sync.NewCond(&p.mu)
	return p
}

func (p *pauser) pause() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pauses++
}

func (p *pauser) resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pauses--
	p.changed.Broadcast()
}

// awaitResume waits until all pauses have ended.
func (p *pauser) awaitResume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.pauses > 0 {
		p.changed.Wait()
	}
}

// blockReads blocks or unblocks reads. It does not affect writes.
func (p *pauser) blockReads(blocked bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.readsBlocked = blocked
	p.changed.Broadcast()
}

// awaitReads waits until all pauses have ended and reads are not blocked.
func (p *pauser) awaitReads() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.pauses > 0 || p.readsBlocked {
		p.changed.Wait()
	}
}

// wrap returns a Dial whose connections p can pause.
func (p *pauser) wrap(dial Dial) Dial {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		p.awaitResume()
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &pausableConn{c, p, address + "#" + strconv.FormatUint(p.conns.Add(1), 10)}, nil
	}
}

// pausableConn is a connection that blocks while its worker is paused.
type pausableConn struct {
	net.Conn
	pauser *pauser
	name   string
}

func (c *pausableConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.pauser.awaitReads() // hold back data that arrived during a pause
	return n, err
}

func (c *pausableConn) Write(b []byte) (int, error) {
	c.pauser.awaitResume()
	return c.Conn.Write(b)
}
