package work

import (
	"context"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
)

// Dial makes a connection.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// pauser pauses all connections of a worker. During a pause nothing comes
// and nothing goes, as in a process that is stopped.
type pauser struct {
	mu           sync.Mutex
	changed      *sync.Cond // shared by all connections; signalled when the rest changes
	pauses       int        // that have not ended
	readsBlocked bool       // what comes has to wait, and what goes does not
}

func newPauser() *pauser {
	p := &pauser{}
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

// awaitResume waits until no pause is left.
func (p *pauser) awaitResume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.pauses > 0 {
		p.changed.Wait()
	}
}

// blockReads has what comes wait, or lets it in.
func (p *pauser) blockReads(blocked bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.readsBlocked = blocked
	p.changed.Broadcast()
}

// awaitReads waits until something may come.
func (p *pauser) awaitReads() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.pauses > 0 || p.readsBlocked {
		p.changed.Wait()
	}
}

// conns numbers connections, to tell which reads came over the same one.
var conns atomic.Uint64

// wrap makes the connections of dial pausable.
func (p *pauser) wrap(dial Dial) Dial {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		p.awaitResume()
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &pausableConn{c, p, address + "#" + strconv.FormatUint(conns.Add(1), 10)}, nil
	}
}

// pausableConn is a connection of a worker.
type pausableConn struct {
	net.Conn
	pauser *pauser
	name   string
}

func (c *pausableConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.pauser.awaitReads() // what has arrived meanwhile is not seen before
	return n, err
}

func (c *pausableConn) Write(b []byte) (int, error) {
	c.pauser.awaitResume()
	return c.Conn.Write(b)
}
