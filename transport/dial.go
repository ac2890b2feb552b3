package transport

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/hashicorp/raft"
)

// raftLayer is the raft.StreamLayer that raft.NetworkTransport uses.
type raftLayer struct {
	*subListener
	transport *Transport
}

var _ raft.StreamLayer = raftLayer{}

// dialPause is how long a Raft dial waits before it retries.
const dialPause = 50 * time.Millisecond

// Member identifies the node that a connection is meant for. The zero Member matches any node.
type Member struct {
	ID string `json:"id"`
	// Incarnation identifies the member's data directory (see [Hello]). It is empty if the dialer
	// does not know the incarnation.
	Incarnation string `json:"incarnation,omitempty"`
	// Address is the address that the member must advertise. If it is empty, any address matches.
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

// Dial calls [Transport.DialRaft] and accepts any node at address. A timeout of 0 means 10 seconds.
func (l raftLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if timeout <= 0 {
		timeout = handshakeTimeout
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return l.transport.DialRaft(ctx, Member{}, string(address))
}

// DialRaft opens a Raft connection to a member at address. It retries until ctx ends or the
// transport closes, so a member that comes back is reached immediately.
func (t *Transport) DialRaft(ctx context.Context, to Member, address string) (net.Conn, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(t.ctx, func() { cancel(net.ErrClosed) })()
	var reason error // error of the latest attempt that was not merely interrupted by ctx
	for {
		c, _, err := t.dial(ctx, Target{Member: to, Address: address}, kindRaft)
		if err == nil {
			return &idleTimeoutConn{conn: c, reports: bufio.NewReader(c)}, nil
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

// Target describes the destination and the time limit of a dial.
type Target struct {
	// Address is the node's host and port. With TLS, the node's certificate must name that host.
	Address string
	// Endpoint is one of the results of [Transport.Resolve] for Address. If it is empty, the dial
	// may use any of the results.
	Endpoint string
	// Member is the node that is expected at Address. Any other node refuses the connection, and
	// the dialer also checks the response.
	Member Member
	// RoundTrip limits each round trip of the dial, but not the DNS lookup. 0 means no limit.
	RoundTrip time.Duration
}

// limit returns a context for a step of the dial that takes the given number of round trips.
func (to Target) limit(ctx context.Context, trips time.Duration) (context.Context, context.CancelFunc) {
	if to.RoundTrip == 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, trips*to.RoundTrip)
}

// dial connects to a node on the channel selected by kind, and returns the Hello from the node's
// response. The error is a *RefusedError if the remote node refuses the connection.
func (t *Transport) dial(ctx context.Context, to Target, kind byte) (*conn, Hello, error) {
	c, hello, err := t.tryDial(ctx, to, kind)
	if refused := (*RefusedError)(nil); err != nil && !errors.As(err, &refused) {
		err = fmt.Errorf("cannot reach node at %s: %w", to.Address, err)
	}
	return c, hello, err
}

// connect opens the underlying connection, without a TLS handshake or a preamble.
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
	done := t.makeRoomToDial()
	raw, err := dialAny(ctx, t.cfg.Network, endpoints)
	done()
	if ctx.Err() != nil && err != nil {
		err = context.Cause(ctx) // more informative than "operation was canceled"
	}
	if err != nil {
		return nil, err
	}
	c, err := t.addDialed(raw)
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
	var response frame
	err = withContext(ctx, c, func() (err error) {
		response, err = t.handshake(c, to.Member, kind)
		return err
	})
	if err != nil {
		c.Close()
		return nil, Hello{}, explainTLS(err)
	}
	hello, err := response.parseResponse(address)
	if err == nil {
		err = to.Member.check(hello)
	}
	if err == nil && to.Member.ID != "" && t.cfg.CheckMember != nil {
		err = t.cfg.CheckMember(hello)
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

// handshake sends the preamble and reads the response.
func (t *Transport) handshake(c *conn, to Member, kind byte) (frame, error) {
	self := t.cfg.Self()
	self.To = to
	if kind != kindProbe && t.cfg.Credential != nil { // probes also go to addresses from untrusted sources
		self.Credential, self.Proofs = t.cfg.Credential(), nil
	}
	preamble, err := newFrame(kind, self)
	if err != nil {
		return frame{}, err
	}
	if _, err := c.Write(preamble.bytes()); err != nil {
		return frame{}, err
	}
	response, err := readFrame(c)
	if errors.Is(err, io.EOF) {
		return frame{}, errors.New("the node closed the connection without a response")
	}
	return response, err
}
