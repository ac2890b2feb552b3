package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/hashicorp/raft"
)

// raftLayer is what raft.NetworkTransport runs over.
type raftLayer struct {
	*subListener
	transport *Transport
}

var _ raft.StreamLayer = raftLayer{}

// dialPause is how long a Raft dial waits before it retries.
const dialPause = 50 * time.Millisecond

// Member names the node that a connection is meant for. The zero Member stands for any node.
type Member struct {
	ID string `json:"id"`
	// Incarnation is that of the member's data directory, or empty if the dialer does not know it.
	Incarnation string `json:"incarnation,omitempty"`
	// Address is the address that the member must call its own, or empty if any will do.
	Address string `json:"address,omitempty"`
}

// check returns an error unless h is the Hello of this member.
func (m Member) check(h Hello) error {
	switch {
	case m.ID != "" && h.ID != m.ID:
		return fmt.Errorf("the node at this address is %s, not %s", h.ID, m.ID)
	case m.Incarnation != "" && h.Incarnation != m.Incarnation:
		return fmt.Errorf("the node at this address is %s with a different data directory than the member %s", h.ID, m.ID)
	case m.Address != "" && h.Address != m.Address:
		return fmt.Errorf("the node at this address is %s with the address %s, not %s", h.ID, h.Address, m.Address)
	}
	return nil
}

// Dial is [Transport.DialRaft] to whichever node listens at address. A timeout of 0 means 10 seconds.
func (l raftLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if timeout <= 0 {
		timeout = handshakeTimeout
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return l.transport.DialRaft(ctx, Member{}, string(address))
}

// DialRaft connects to the Raft of a member at address. It retries until ctx ends or the transport
// closes, so a member that returns is reached immediately.
func (t *Transport) DialRaft(ctx context.Context, to Member, address string) (net.Conn, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(t.ctx, func() { cancel(net.ErrClosed) })()
	var reason error // of the latest try that did not merely run out of time
	for {
		c, _, err := t.dial(ctx, Target{Member: to, Address: address}, kindRaft)
		if err == nil {
			return &idleTimeoutConn{conn: c}, nil
		}
		if reason == nil || ctx.Err() == nil {
			reason = err
		}
		pause := time.NewTimer(dialPause)
		select {
		case <-pause.C:
		case <-ctx.Done():
			pause.Stop()
			return nil, reason
		}
	}
}

// Target says where a dial goes, and how long it may take.
type Target struct {
	// Address is the node's host and port. Under TLS its certificate must name that host.
	Address string
	// Endpoint is one result of [Transport.Resolve] for Address. If it is empty, any of them will do.
	Endpoint string
	// Member is the node that must listen there. Another node refuses the connection. The dialer
	// checks too, because older releases ignore whom a preamble names.
	Member Member
	// RoundTrip limits each round trip of the dial, but not the lookup of a name. 0 means no limit.
	RoundTrip time.Duration
}

// limit returns a context for a step of the dial that takes so many round trips.
func (to Target) limit(ctx context.Context, trips time.Duration) (context.Context, context.CancelFunc) {
	if to.RoundTrip == 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, trips*to.RoundTrip)
}

// dial connects to a node for the channel that kind stands for, and returns its response to the
// preamble. The error is a *RefusedError if the node does not admit this one.
func (t *Transport) dial(ctx context.Context, to Target, kind byte) (*conn, Hello, error) {
	c, hello, err := t.tryDial(ctx, to, kind)
	if refused := (*RefusedError)(nil); err != nil && !errors.As(err, &refused) {
		err = fmt.Errorf("cannot reach node at %s: %w", to.Address, err)
	}
	return c, hello, err
}

// connect opens the connection below TLS and the preamble.
func (t *Transport) connect(ctx context.Context, to Target) (_ *conn, err error) {
	endpoints := []string{to.Endpoint}
	if to.Endpoint == "" {
		if endpoints, err = t.Resolve(ctx, to.Address); err != nil {
			return nil, err
		}
	}
	ctx, cancel := to.limit(ctx, 1)
	defer cancel()
	peer, err := t.links.Handshake(ctx, to.Address)
	if err != nil {
		return nil, err
	}
	raw, err := dialAny(ctx, t.cfg.Network, endpoints)
	if ctx.Err() != nil && err != nil {
		err = context.Cause(ctx) // says more than "operation was canceled"
	}
	if err != nil {
		return nil, err
	}
	c, err := t.dialled(raw)
	if err == nil {
		c.setPeer(peer)
	}
	return c, err
}

func (t *Transport) tryDial(ctx context.Context, to Target, kind byte) (*conn, Hello, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(t.ctx, func() { cancel(net.ErrClosed) })()

	address := to.Address
	c, err := t.connect(ctx, to)
	if err != nil {
		return nil, Hello{}, err
	}
	if err := c.dialTLS(t.cfg.TLS, address); err != nil {
		c.Close()
		return nil, Hello{}, err
	}
	trips := time.Duration(1)
	if c.Encrypted() {
		trips++
	}
	ctx, stop := to.limit(ctx, trips)
	defer stop()
	var answer frame
	err = withContext(ctx, c, func() (err error) {
		answer, err = t.handshake(c, to.Member, kind)
		return err
	})
	if err != nil {
		c.Close()
		return nil, Hello{}, explainTLS(err)
	}
	hello, err := answer.answered(address)
	if err == nil {
		err = to.Member.check(hello)
	}
	if err == nil && t.cfg.Expect != nil {
		channel, _ := frame{kind: kind}.channel()
		err = t.cfg.Expect(channel, address, hello)
	}
	if err != nil {
		c.Close()
		return nil, Hello{}, err
	}
	if c.faulty != nil {
		t.links.SetID(address, hello.ID)
		c.setPeer(hello.ID)
	}
	return c, hello, nil
}

// handshake sends the preamble and reads the answer.
func (t *Transport) handshake(c *conn, to Member, kind byte) (frame, error) {
	self := t.cfg.Self()
	self.To = to
	if kind != kindProbe && t.cfg.Credential != nil { // probes also go to addresses that strangers have named
		self.Credential = t.cfg.Credential()
	}
	preamble, err := newFrame(kind, self)
	if err != nil {
		return frame{}, err
	}
	if _, err := c.Write(preamble.bytes()); err != nil {
		return frame{}, err
	}
	answer, err := readFrame(c)
	if errors.Is(err, io.EOF) {
		return frame{}, errors.New("it closed the connection without an answer")
	}
	return answer, err
}
