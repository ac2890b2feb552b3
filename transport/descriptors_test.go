package transport

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/faults"
	"leasehold/faults/lab"
	"leasehold/transport/certs"
	"leasehold/transport/conntest"
	"leasehold/transport/memory"
)

// limitFiles sets the limits of a process that may open 128 files.
func limitFiles(t *testing.T) {
	before := [...]int{newFiles, maxClients, maxConnections}
	t.Cleanup(func() { newFiles, maxClients, maxConnections = before[0], before[1], before[2] })
	newFiles, maxClients, maxConnections = 16, 48, 80
}

// countingNetwork counts the accepted connections that have not been closed, which would use descriptors.
type countingNetwork struct {
	Network
	net.Listener
	open, peak atomic.Int64
}

func (n *countingNetwork) Listen(address string) (_ net.Listener, err error) {
	n.Listener, err = n.Network.Listen(address)
	return n, err
}

func (n *countingNetwork) Accept() (net.Conn, error) {
	c, err := n.Listener.Accept()
	if err != nil {
		return nil, err
	}
	n.peak.Store(max(n.peak.Load(), n.open.Add(1)))
	return countedConn{c, sync.OnceFunc(func() { n.open.Add(-1) })}, nil
}

type countedConn struct {
	net.Conn
	closed func()
}

func (c countedConn) Close() error {
	c.closed()
	return c.Conn.Close()
}

// flood keeps more connections open than the limit allows until the test ends. Each connection sends the
// bytes and stalls. It is replaced a millisecond after the node has closed it.
func flood(t *testing.T, m *memory.Network, sent []byte) (opened *atomic.Int64) {
	opened = new(atomic.Int64)
	var flooders sync.WaitGroup
	t.Cleanup(flooders.Wait)
	for range maxConnections + 10 {
		flooders.Go(func() {
			for ; t.Context().Err() == nil; time.Sleep(time.Millisecond) {
				c, err := m.Host("flood").Dial(t.Context(), "n1:1")
				if err != nil {
					return
				}
				opened.Add(1)
				_ = withContext(t.Context(), c, func() error {
					_, _ = c.Write(sent)
					_, err := io.Copy(io.Discard, c)
					return err
				})
				c.Close()
			}
		})
	}
	time.Sleep(10 * time.Millisecond)
	return opened
}

// tlsHello returns the first message of a TLS client that offers the protocols.
func tlsHello(t *testing.T, protocols ...string) []byte {
	near, far := net.Pipe()
	defer far.Close()
	go func() { _ = tls.Client(near, &tls.Config{ServerName: "n1", NextProtos: protocols}).Handshake() }()
	hello := make([]byte, 1<<14)
	n, err := far.Read(hello)
	if err != nil {
		t.Fatal(err)
	}
	return hello[:n]
}

func TestTransport_Flood_StaysWithinTheLimitAndAdmitsPeers(t *testing.T) {
	limitFiles(t)
	stranger, err := newFrame(kindProbe, Hello{ID: "stranger"})
	if err != nil {
		t.Fatal(err)
	}
	tests := map[string]struct {
		sent    []byte
		withTLS bool
	}{
		"silent":                   {nil, false},
		"half a preamble":          {stranger.bytes()[:10], false},
		"probes of a stranger":     {stranger.bytes(), false},
		"HTTP that is not served":  {[]byte("GET"), false},
		"half a TLS hello":         {tlsHello(t)[:50], true},
		"TLS hello of a client":    {tlsHello(t), true},
		"TLS hello of a pretender": {tlsHello(t, certs.Protocol), true},
	}
	dir := t.TempDir()
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var options1, options2 []func(*Config)
				if tt.withTLS {
					options1, options2 = append(options1, certified(t, dir, "n1")), append(options2, certified(t, dir, "n2"))
				}
				m := memory.New()
				files := &countingNetwork{Network: m.Host("n1:1")}
				n1 := open(t, "n1", files, "n1:1", options1...)
				n2 := open(t, "n2", m.Host("n2:1"), "n2:1", options2...)
				established := probe(t, n2, "n1:1")

				opened := flood(t, m, tt.sent)
				ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond) // the timeout of a node's probes
				defer cancel()
				if _, err := n2.Probe(ctx, "n1:1"); err != nil {
					t.Errorf("a peer cannot connect during the flood: %v", err)
				}
				if _, err := n1.Probe(ctx, "n2:1"); err != nil {
					t.Errorf("the node cannot connect to a peer during the flood: %v", err)
				}
				time.Sleep(10 * time.Millisecond)
				if _, err := established.Ask(ctx); err != nil {
					t.Errorf("a peer's connection from before the flood failed: %v", err)
				}
				if opened.Load() <= int64(maxConnections+10) {
					t.Errorf("the flood opened %d connections, so the node has closed none", opened.Load())
				}
				// The accept loop holds one more connection while it makes room.
				if peak := files.peak.Load(); peak > int64(maxConnections+1) {
					t.Errorf("%d connections were open, want at most %d", peak, maxConnections+1)
				}
			})
		})
	}
}

func TestTransport_Flood_SparesTheClientsOfTheHTTPServer(t *testing.T) {
	limitFiles(t)
	synctest.Test(t, func(t *testing.T) {
		m, n1, _ := openPair(t)
		served := make(map[net.Conn]net.Conn)
		for range maxClients {
			c := connect(t, m, "n1:1")
			conntest.Send(t, c, "G")
			server, err := n1.HTTP().Accept()
			if err != nil {
				t.Fatal(err)
			}
			served[c] = server
		}
		flood(t, m, nil)
		time.Sleep(burst)
		for c, server := range served {
			conntest.Send(t, server, "H")
			conntest.WantText(t, c, "H")
		}
	})
}

// Twice as many clients connect as fit, and their first bytes are late.
func TestTransport_BurstOfClients_LosesNone(t *testing.T) {
	limitFiles(t)
	synctest.Test(t, func(t *testing.T) {
		m, n1, _ := openPair(t)
		for range 2 * maxConnections {
			c := connect(t, m, "n1:1")
			time.AfterFunc(burst/2, func() { _, _ = c.Write([]byte("G")) })
		}
		defer time.AfterFunc(burst, func() { n1.HTTP().Close() }).Stop()
		for served := range 2 * maxConnections {
			c, err := n1.HTTP().Accept()
			if err != nil {
				t.Fatalf("%d of %d clients have arrived: %v", served, 2*maxConnections, err)
			}
			c.Close()
		}
	})
}

// An injected fault keeps a closed connection open, because the other end must not notice the close.
func TestTransport_ConnectionsThatAFaultKeepsOpen_CountTowardTheLimit(t *testing.T) {
	limitFiles(t)
	synctest.Test(t, func(t *testing.T) {
		m, injector := memory.New(), lab.New(hclog.NewNullLogger(), 1)
		files := &countingNetwork{Network: m.Host("n1:1")}
		n1 := open(t, "n1", files, "n1:1", func(c *Config) { c.Lab = injector })
		cut := faults.Fault{Kind: faults.Cut, Peers: []string{faults.Clients}, Direction: faults.Out, DurationMillis: 60000}
		if _, err := injector.Begin(cut); err != nil {
			t.Fatal(err)
		}
		for range 2 * maxConnections {
			conntest.Send(t, connect(t, m, "n1:1"), "G")
			c, err := n1.HTTP().Accept()
			if err != nil {
				t.Fatal(err)
			}
			c.Close()
		}
		if peak := files.peak.Load(); peak != int64(maxConnections+1) {
			t.Errorf("%d connections were open, want %d", peak, maxConnections+1)
		}
	})
}

// A node that never closes its connections, or a program that poses as a node, gets no more descriptors.
func TestTransport_TooManyConnectionsOfMembers_ClosesTheOldest(t *testing.T) {
	limitFiles(t)
	synctest.Test(t, func(t *testing.T) {
		m, n1, n2 := openPair(t)
		leaked, err := newFrame(kindProbe, Hello{ID: "n3", ClusterID: "c1"})
		if err != nil {
			t.Fatal(err)
		}
		for range 2 * maxConnections {
			conntest.Send(t, connect(t, m, "n1:1"), string(leaked.bytes()))
			time.Sleep(time.Millisecond)
		}
		checkAppendEntries(t, n2, n1)
		if clients, nodes := n1.Connections(); clients != 0 || nodes != maxConnections {
			t.Errorf("got %d connections of clients and %d of nodes, want 0 and %d", clients, nodes, maxConnections)
		}
	})
}

// Below the limit, a pool may connect in advance.
func TestTransport_SilentConnectionsBelowTheLimit_StayOpen(t *testing.T) {
	limitFiles(t)
	synctest.Test(t, func(t *testing.T) {
		m, n1, _ := openPair(t)
		for range maxConnections {
			connect(t, m, "n1:1")
			time.Sleep(100 * time.Millisecond)
		}
		if clients, _ := n1.Connections(); clients != maxConnections {
			t.Errorf("%d connections are open, want all %d", clients, maxConnections)
		}
	})
}
