package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"leasehold/internal/overload"
	"leasehold/transport/certs"
)

// tlsHandshake is the first byte of every TLS connection.
const tlsHandshake = 0x16

// errPlainNode is the reason for refusing a node that connects without TLS.
var errPlainNode = errors.New("this cluster requires TLS between nodes; start the connecting node with --tls-cert, --tls-key and --tls-ca")

// newServerTLS returns the configuration for all incoming connections. They must share it, because it
// holds the keys of the session tickets with which clients avoid a full handshake.
func newServerTLS() *tls.Config {
	return &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		return hello.Conn.(*handshakeSocket).admit(hello)
	}}
}

// acceptTLS performs the server side of the TLS handshake. The negotiated ALPN protocol shows
// whether the peer is a node, which must present a certificate, or a client.
func (c *conn) acceptTLS(ctx context.Context, own *certs.Node) (isNode bool, err error) {
	handshake := &handshakeSocket{socket: socket{c}, config: own.Server()}
	defer handshake.endTurn()
	c.secure = tls.Server(handshake, c.transport.serverTLS)
	if err := c.secure.HandshakeContext(ctx); err != nil {
		return false, fmt.Errorf("TLS handshake failed: %w", err)
	}
	isNode = c.secure.ConnectionState().NegotiatedProtocol == certs.Protocol
	c.closeNotify = !isNode
	if isNode {
		c.certified.Store(certs.NewPeer(c.secure.ConnectionState(), x509.ExtKeyUsageClientAuth))
	}
	return isNode, nil
}

var errOverloaded = errors.New("this node is overloaded with TLS handshakes")

// handshakeSocket makes the handshakes of clients take turns, because thousands of clients may
// connect together. The expensive part lies between the client's hello and the first write.
type handshakeSocket struct {
	socket
	config *tls.Config
	turn   func() // ends the turn; nil unless the handshake has a turn
}

// admit is called with the client's hello. A node neither waits nor is refused.
func (s *handshakeSocket) admit(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if t := s.transport; slices.Contains(hello.SupportedProtos, certs.Protocol) {
		t.setKind(s.conn, visitor)
	} else {
		if err := t.admitClient(s.conn); err != nil {
			t.refusedHandshakes.Add(1)
			return nil, err
		}
		if !t.handshakes.Admits() {
			t.refusedHandshakes.Add(1)
			return nil, errOverloaded
		}
		s.turn = t.handshakes.Take(overload.LongTurn)
	}
	return s.config.GetConfigForClient(hello)
}

func (s *handshakeSocket) Write(p []byte) (int, error) {
	s.endTurn()
	return s.socket.Write(p)
}

func (s *handshakeSocket) endTurn() {
	if s.turn != nil {
		s.turn()
		s.turn = nil
	}
}

// RefusedHandshakes returns how many TLS handshakes of clients were refused because of overload.
func (t *Transport) RefusedHandshakes() uint64 { return t.refusedHandshakes.Load() }

// dialTLS adds the client side of TLS to the connection, unless own is nil. The handshake happens
// on the first write.
func (c *conn) dialTLS(own *certs.Node, address string) error {
	if own == nil {
		return nil
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return err
	}
	config := own.Client(host)
	config.VerifyConnection = func(state tls.ConnectionState) error { // runs after the usual verification
		c.certified.Store(certs.NewPeer(state, x509.ExtKeyUsageServerAuth))
		return nil
	}
	c.secure = tls.Client(socket{c}, config)
	return nil
}

// recheckPeriod is how often the certificates of connected nodes are verified again.
const recheckPeriod = time.Second

// closeUntrusted closes the connections, incoming and outgoing, to nodes whose certificate has
// expired or whose CA has been removed. It runs until the transport closes.
//
// It polls, so a handshake that began before a reload and ends after it is caught in the next round.
// Only this goroutine uses a certs.Peer once the handshake has stored it.
func (t *Transport) closeUntrusted() {
	for {
		select {
		case <-time.After(recheckPeriod):
		case <-t.ctx.Done():
			return
		}
		var withNodes []*conn
		t.mu.Lock()
		for c := range t.conns {
			if c.certified.Load() != nil {
				withNodes = append(withNodes, c)
			}
		}
		t.mu.Unlock()
		for _, c := range withNodes {
			if err := t.cfg.TLS.Recheck(c.certified.Load()); err != nil {
				t.warnings.warn("closed a connection to a node whose certificate is no longer valid", "peer", c.RemoteAddr(), "reason", err)
				c.Close()
			}
		}
	}
}

// explainTLS replaces the error that a plaintext response causes in a TLS handshake with a message
// that says how to fix the configuration.
func explainTLS(err error) error {
	if _, plain := errors.AsType[tls.RecordHeaderError](err); plain {
		return errors.New("the node does not use TLS; start it with --tls-cert, --tls-key and --tls-ca")
	}
	return err
}

// Encrypted reports whether the connection uses TLS.
func (c *conn) Encrypted() bool { return c.secure != nil }

// socket gives the TLS layer access to the raw bytes of a conn.
type socket struct{ *conn }

func (s socket) Read(p []byte) (int, error)  { return s.readSocket(p) }
func (s socket) Write(p []byte) (int, error) { return s.Conn.Write(p) }
func (s socket) Close() error                { return s.Conn.Close() }
