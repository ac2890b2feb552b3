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

	"leasehold/certs"
	"leasehold/internal/overload"
	"leasehold/transport/memory"
)

// certified gives a transport a certificate that the authority in a folder has signed.
func certified(t *testing.T, folder, host string) func(*Config) {
	t.Helper()
	name, err := certs.Create(folder, host)
	if err != nil {
		t.Fatal(err)
	}
	own, err := certs.Open(certs.Files{
		Cert: name, Key: strings.TrimSuffix(name, ".pem") + "-key.pem", CA: filepath.Join(folder, "ca.pem"), Host: host,
	}, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(own.Close)
	return func(c *Config) { c.TLS = own }
}

// overTLS is a network for clients.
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

func trusting(t *testing.T, folder, host string) *tls.Config {
	t.Helper()
	ca, err := os.ReadFile(filepath.Join(folder, "ca.pem"))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	return &tls.Config{RootCAs: roots, ServerName: host}
}

// With certificates one address still serves clients, Raft and probes.
func TestTransport_TLS_OneAddress(t *testing.T) {
	t.Run("TCP", func(t *testing.T) {
		folder := t.TempDir()
		n1 := open(t, "n1", TCP(), "127.0.0.1:0", certified(t, folder, "127.0.0.1"))
		n2 := open(t, "n2", TCP(), "127.0.0.1:0", certified(t, folder, "127.0.0.1"))
		checkOneAddress(t, overTLS{TCP(), trusting(t, folder, "127.0.0.1")}, n1, n2)
	})
	t.Run("memory", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			folder, m := t.TempDir(), memory.New()
			n1 := open(t, "n1", m.Host("n1:1"), "n1:1", certified(t, folder, "n1"))
			n2 := open(t, "n2", m.Host("n2:1"), "n2:1", certified(t, folder, "n2"))
			checkOneAddress(t, overTLS{m.Host("client"), trusting(t, folder, "n2")}, n1, n2)
		})
	})
}

// Who has no certificate of the nodes' authority gets no Raft, and is told why.
func TestTransport_TLS_Strangers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		folder, m := t.TempDir(), memory.New()
		n1 := open(t, "n1", m.Host("n1:1"), "n1:1", certified(t, folder, "n1"))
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
			t.Errorf("a node without TLS gets %#v", err)
		}

		// A preamble of somebody who trusts the nodes, and is none.
		preamble, err := newFrame(kindRaft, Hello{ID: "n9", ClusterID: "c1"})
		if err != nil {
			t.Fatal(err)
		}
		for _, protocols := range [][]string{nil, {certs.Protocol}} {
			config := trusting(t, folder, "n1")
			config.NextProtos = protocols
			c, err := overTLS{m.Host("client"), config}.Dial(soon(t), "n1:1")
			if err != nil {
				t.Fatal(err)
			}
			if err := c.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil { // an HTTP server waits for more
				t.Fatal(err)
			}
			_, _ = c.Write(preamble.bytes()) // it may be refused before
			if response, err := readFrame(c); err == nil {
				t.Errorf("as %q: a stranger was answered %s", protocols, response.body)
			}
			c.Close()
		}
	})
}

// A client's connection still leads to the kernel, which tells of those who are gone and of
// those who do not read.
func TestTransport_TLS_Socket(t *testing.T) {
	folder := t.TempDir()
	n1 := open(t, "n1", TCP(), "127.0.0.1:0", certified(t, folder, "127.0.0.1"))
	client, err := overTLS{TCP(), trusting(t, folder, "127.0.0.1")}.Dial(soon(t), n1.Addr().String())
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
		t.Fatalf("a %T says nothing of its socket, or that it is plain", c)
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
