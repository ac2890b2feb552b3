package httpapi

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// withTwoConnections runs a test in a synctest bubble, against a server that allows at most two
// connections.
func withTwoConnections(t *testing.T, b *fakeBackend, test func(t *testing.T, l *pipeListener)) {
	synctest.Test(t, func(t *testing.T) {
		cfg := DefaultConfig()
		cfg.Backend, cfg.MaxConnections = b, 2
		s, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		l, served := newPipeListener(), make(chan error, 1)
		go func() { served <- s.Serve(l) }()
		test(t, l)
		s.Close()
		if err := <-served; err != nil {
			t.Errorf("Serve: %v", err)
		}
	})
}

func getLivez(t *testing.T, conn net.Conn) {
	t.Helper()
	send(conn, "GET /livez HTTP/1.1\r\nHost: h1\r\n\r\n")
	if resp, _ := receive(t, conn); resp.StatusCode != 200 {
		t.Errorf("GET /livez: got %d, want 200", resp.StatusCode)
	}
}

// At the connection limit, the server closes the connection that has been idle longest, and serves
// the new one.
func TestServer_TooManyConnections_ClosesTheLongestIdle(t *testing.T) {
	withTwoConnections(t, newFake(), func(t *testing.T, l *pipeListener) {
		first, second := l.dial(), l.dial()
		getLivez(t, first)
		synctest.Wait()
		getLivez(t, second)
		synctest.Wait()
		getLivez(t, first) // now the second has been idle longest
		synctest.Wait()
		third := l.dial()
		getLivez(t, third)
		closedAfter(t, second, 0)
		getLivez(t, first)
		getLivez(t, third)
	})
}

// A connection that is waiting for a response is never closed to make room for a new one.
func TestServer_TooManyConnections_SparesPendingRequests(t *testing.T) {
	b := newFake()
	b.before = func(ctx context.Context) {
		select {
		case <-time.After(time.Minute):
		case <-ctx.Done():
		}
	}
	withTwoConnections(t, b, func(t *testing.T, l *pipeListener) {
		waiting := []net.Conn{l.dial(), l.dial()}
		for _, conn := range waiting {
			send(conn, rawAcquire)
		}
		synctest.Wait()
		closedAfter(t, l.dial(), 0)
		for _, conn := range waiting {
			if resp, _ := receive(t, conn); resp.StatusCode != 200 {
				t.Errorf("waiting acquire: got %d, want 200", resp.StatusCode)
			}
		}
	})
}
