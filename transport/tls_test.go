package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"leasehold/internal/overload"
	"leasehold/transport/certs"
	"leasehold/transport/memory"
)

// certified returns an option that gives a transport a certificate signed by the CA in dir.
func certified(t *testing.T, dir, host string) func(*Config) {
	t.Helper()
	name, err := certs.Create(dir, host)
	if err != nil {
		t.Fatal(err)
	}
	own, err := certs.Open(certs.Files{
		Cert: name, Key: strings.TrimSuffix(name, ".pem") + "-key.pem", CA: filepath.Join(dir, "ca.pem"), Host: host,
	}, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(own.Close)
	return func(c *Config) { c.TLS = own }
}

// overTLS is a network that dials with TLS, as a client does.
type overTLS struct {
	Network
	config *tls.Config
}

func (n overTLS) Dial(ctx context.Context, address string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	secure := tls.Client(c, n.config)
	return secure, secure.HandshakeContext(ctx)
}

func trusting(t *testing.T, dir, host string) *tls.Config {
	t.Helper()
	ca, err := os.ReadFile(filepath.Join(dir, "ca.pem"))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	return &tls.Config{RootCAs: roots, ServerName: host}
}

// With TLS, a single address still serves clients, Raft and probes.
func TestTransport_TLS_OneAddress(t *testing.T) {
	t.Run("TCP", func(t *testing.T) {
		dir := t.TempDir()
		n1 := open(t, "n1", TCP(), "127.0.0.1:0", certified(t, dir, "127.0.0.1"))
		n2 := open(t, "n2", TCP(), "127.0.0.1:0", certified(t, dir, "127.0.0.1"))
		checkOneAddress(t, overTLS{TCP(), trusting(t, dir, "127.0.0.1")}, n1, n2)
	})
	t.Run("memory", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			dir, m := t.TempDir(), memory.New()
			n1 := open(t, "n1", m.Host("n1:1"), "n1:1", certified(t, dir, "n1"))
			n2 := open(t, "n2", m.Host("n2:1"), "n2:1", certified(t, dir, "n2"))
			checkOneAddress(t, overTLS{m.Host("client"), trusting(t, dir, "n2")}, n1, n2)
		})
	})
}

func TestTransport_TLS_ResumesTheSessionsOfClientsOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, m := t.TempDir(), memory.New()
		serveHTTP(t, open(t, "n1", m.Host("n1:1"), "n1:1", certified(t, dir, "n1")))
		var node Config
		certified(t, dir, "n2")(&node)
		for peer, config := range map[string]*tls.Config{"client": trusting(t, dir, "n1"), "node": node.TLS.Client("n1")} {
			config.ClientSessionCache = tls.NewLRUClientSessionCache(1)
			for _, want := range []bool{false, peer == "client"} {
				c, err := overTLS{m.Host(peer), config}.Dial(soon(t), "n1:1")
				if err != nil {
					t.Fatal(err)
				}
				time.AfterFunc(time.Second, func() { c.Close() })
				_, _ = c.Read(make([]byte, 1)) // Reading processes the ticket.
				if got := c.(*tls.Conn).ConnectionState().DidResume; got != want {
					t.Errorf("the %s has resumed a session: %v, want %v", peer, got, want)
				}
			}
		}
	})
}

// A peer without a certificate from the cluster's CA cannot open a Raft connection. A node that
// tries receives an error that names the cause.
func TestTransport_TLS_RejectsPeersWithoutClusterCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, m := t.TempDir(), memory.New()
		n1 := open(t, "n1", m.Host("n1:1"), "n1:1", certified(t, dir, "n1"))
		serveHTTP(t, n1)
		plain := open(t, "n2", m.Host("n2:1"), "n2:1")
		serveHTTP(t, plain)
		foreign := open(t, "n3", m.Host("n3:1"), "n3:1", certified(t, t.TempDir(), "n3"))
		for _, c := range []struct {
			from *Transport
			to   string
			want string
		}{
			{plain, "n1:1", "this cluster requires TLS between nodes"},
			{n1, "n2:1", "the node does not use TLS"},
			{foreign, "n1:1", "unknown authority"},
			{n1, "n3:1", "unknown authority"},
		} {
			if _, err := c.from.Raft().Dial(raft.ServerAddress(c.to), dialPause/2); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("from %s to %s: got %v, want %q", c.from.Addr(), c.to, err, c.want)
			}
		}
		_, err := plain.Probe(soon(t), "n1:1")
		if refused, ok := errors.AsType[*RefusedError](err); !ok || refused.From.ID != "" || refused.From.ClusterID != "" {
			t.Errorf("probe without TLS: got %#v, want a refusal that reveals neither the node ID nor the cluster ID", err)
		}

		// A client that trusts the CA but has no node certificate sends a Raft preamble.
		preamble, err := newFrame(kindRaft, Hello{ID: "n9", ClusterID: "c1"})
		if err != nil {
			t.Fatal(err)
		}
		for _, protocols := range [][]string{nil, {certs.Protocol}} {
			config := trusting(t, dir, "n1")
			config.NextProtos = protocols
			c, err := overTLS{m.Host("client"), config}.Dial(soon(t), "n1:1")
			if err != nil {
				t.Fatal(err)
			}
			if err := c.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil { // the HTTP server would wait for more input
				t.Fatal(err)
			}
			_, _ = c.Write(preamble.bytes()) // the connection may already have been rejected
			if response, err := readFrame(c); err == nil {
				t.Errorf("with ALPN protocols %q: a peer without a certificate received the response %s", protocols, response.body)
			}
			c.Close()
		}
	})
}

// A TLS client connection still exposes its socket, which the HTTP server needs to detect clients
// that have disconnected or stopped reading.
func TestTransport_TLS_Socket(t *testing.T) {
	dir := t.TempDir()
	n1 := open(t, "n1", TCP(), "127.0.0.1:0", certified(t, dir, "127.0.0.1"))
	client, err := overTLS{TCP(), trusting(t, dir, "127.0.0.1")}.Dial(soon(t), n1.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	c, err := n1.HTTP().Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	socket, ok := c.(interface {
		syscall.Conn
		SetWriteBuffer(bytes int) error
		Encrypted() bool
	})
	if !ok || !socket.Encrypted() {
		t.Fatalf("a %T does not expose its socket, or reports that it is not encrypted", c)
	}
	if _, err := socket.SyscallConn(); err != nil {
		t.Error(err)
	}
	if err := socket.SetWriteBuffer(64 << 10); err != nil {
		t.Error(err)
	}
}

func TestTransport_TLS_OverloadRefusesClientsButNotNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, m := t.TempDir(), memory.New()
		n1 := open(t, "n1", m.Host("n1:1"), "n1:1", certified(t, dir, "n1"))
		n2 := open(t, "n2", m.Host("n2:1"), "n2:1", certified(t, dir, "n2"))
		serveHTTP(t, n1)
		client := overTLS{m.Host("client"), trusting(t, dir, "n1")}
		handshake := func() error {
			c, err := client.Dial(soon(t), "n1:1")
			if c != nil {
				c.Close()
			}
			return err
		}
		var others sync.WaitGroup
		for range 100 * runtime.GOMAXPROCS(0) {
			others.Go(func() { n1.handshakes.Take(overload.LongTurn) })
		}
		time.Sleep(time.Second)

		if err := handshake(); err == nil || n1.RefusedHandshakes() != 1 {
			t.Errorf("a client's handshake returned %v, and %d were refused; want an error and 1", err, n1.RefusedHandshakes())
		}
		began := time.Now()
		if _, err := n2.Probe(soon(t), "n1:1"); err != nil || time.Since(began) > 0 {
			t.Errorf("a node's probe took %v and returned %v", time.Since(began), err)
		}
		others.Wait()
		if err := handshake(); err != nil {
			t.Errorf("a client's handshake failed after the overload: %v", err)
		}
	})
}
