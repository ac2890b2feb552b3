package httpapi

import (
	"context"
	"crypto/tls"
	"flag"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"

	"leasehold/transport"
	"leasehold/transport/certs"
	"leasehold/transport/memory"
)

var underTLS = flag.Bool("tls", false, "use TLS for the in-memory connections of these tests")

// newCertificate creates the certificate files for a node on 127.0.0.1.
func newCertificate(dir string) (certs.Files, error) {
	name, err := certs.Create(dir, "127.0.0.1")
	return certs.Files{
		Cert: name, Key: strings.TrimSuffix(name, ".pem") + "-key.pem", CA: filepath.Join(dir, "ca.pem"), Host: "127.0.0.1",
	}, err
}

// pipeCertificate returns the server certificate for in-memory connections.
var pipeCertificate = sync.OnceValue(func() tls.Certificate {
	dir, err := os.MkdirTemp("", "")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	files, err := newCertificate(dir)
	if err != nil {
		panic(err)
	}
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	if err != nil {
		panic(err)
	}
	return pair
})

// encrypted is a TLS connection with the Encrypted method that package transport provides.
type encrypted struct{ *tls.Conn }

func (encrypted) Encrypted() bool { return true }

// buffered returns both ends of a connection on which a short write, such as TLS's close_notify,
// does not block until the peer reads.
func buffered() (ours, theirs net.Conn) {
	network := memory.New()
	l, err := network.Host("h1:1").Listen("h1:1")
	if err == nil {
		ours, err = network.Host("client").Dial(context.Background(), "h1:1")
	}
	if err == nil {
		theirs, err = l.Accept()
	}
	if err != nil {
		panic(err)
	}
	l.Close()
	return ours, theirs
}

// needsPipe skips a test that needs an unbuffered connection, on which a write blocks immediately.
func needsPipe(t *testing.T) {
	if *underTLS {
		t.Skip("with -tls, connections are buffered")
	}
}

// secured wraps both ends of a connection in TLS. Session tickets are disabled, because sending one
// would block the server until the client reads.
func secured(ours, theirs net.Conn) (client, server net.Conn) {
	end := tls.Server(theirs, &tls.Config{Certificates: []tls.Certificate{pipeCertificate()}, SessionTicketsDisabled: true})
	begin := tls.Client(ours, &tls.Config{InsecureSkipVerify: true}) // a synctest bubble's clock is outside the certificate's validity
	go func() { _ = end.Handshake() }()
	if err := begin.Handshake(); err != nil {
		panic(err)
	}
	return begin, encrypted{end}
}

// overTCP runs a test twice with a real TCP listener: first in plaintext, and then with TLS, as on
// a node with a certificate.
func overTCP(t *testing.T, test func(t *testing.T, l net.Listener, dial func() net.Conn)) {
	t.Run("plain", func(t *testing.T) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		test(t, l, func() net.Conn { return dialTCP(t, l) })
	})
	t.Run("TLS", func(t *testing.T) {
		files, err := newCertificate(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		own, err := certs.Open(files, hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(own.Close)
		node, err := transport.Open(transport.Config{
			Address: "127.0.0.1:0", Network: transport.TCP(), TLS: own,
			Self: func() transport.Hello { return transport.Hello{} }, Admit: func(string, transport.Hello) error { return nil },
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { node.Close() })
		test(t, node.HTTP(), func() net.Conn {
			return tls.Client(dialTCP(t, node.HTTP()), &tls.Config{InsecureSkipVerify: true})
		})
	})
}

func dialTCP(t *testing.T, l net.Listener) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	return conn
}

// closeWrite half-closes a connection. To the server the client appears to have disconnected, but the
// test can still read what the server sends.
func closeWrite(t *testing.T, conn net.Conn) {
	t.Helper()
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
}
