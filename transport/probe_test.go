package transport

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/transport/conntest"
)

// clocked makes a node report, as the term in its Hello, how many milliseconds into the test that
// Hello was sampled.
func clocked(c *Config) {
	id, start := c.Self().ID, time.Now()
	c.Self = func() Hello { return Hello{ID: id, Term: uint64(time.Since(start).Milliseconds())} }
}

func probe(t *testing.T, from *Transport, to string) *Probe {
	t.Helper()
	p, err := from.Probe(soon(t), to)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Close() })
	return p
}

// The peer samples its Hello after the probe request has arrived, not when the request was sent or
// when the connection was opened.
func TestProbe_Ask_IsSampledAfterTheRequestArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, n1, _ := openPair(t, clocked)
		p := probe(t, n1, "n2:1")
		if got := p.Hello(); got.ID != "n2" || got.Term != 0 {
			t.Errorf("Hello: got %+v, want n2's Hello sampled at 0 ms", got)
		}
		m.Delay("n1:1", "n2:1", time.Second)
		m.Delay("n2:1", "n1:1", 3*time.Second)
		for _, want := range []uint64{1000, 5000, 9000} {
			got, err := p.Ask(soon(t))
			if err != nil {
				t.Fatal(err)
			}
			if got.Term != want {
				t.Errorf("sampled at %d ms, want %d", got.Term, want)
			}
		}
	})
}

// A late response to a request that timed out must never be mistaken for the response to a newer
// request. The timeout therefore breaks the probe permanently, and a new probe works.
func TestProbe_Ask_AfterTimeout_Fails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, n1, _ := openPair(t, clocked)
		p := probe(t, n1, "n2:1")

		m.Cut("n2:1", "n1:1") // the request arrives, but the response does not
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := p.Ask(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("Ask over a cut: got %v, want the deadline", err)
		}
		m.HealAll()
		time.Sleep(time.Second)
		for range 2 {
			if got, err := p.Ask(soon(t)); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("Ask of a broken probe: got %+v, %v, want the error that broke it", got, err)
			}
		}
		if got, err := probe(t, n1, "n2:1").Ask(soon(t)); err != nil || got.Term != 2000 {
			t.Errorf("a new probe: got %+v, %v, want one sampled at 2000 ms", got, err)
		}
	})
}

// A probe connection may stay idle indefinitely.
func TestProbe_Ask_AfterLongIdleTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, n1, _ := openPair(t, clocked)
		p := probe(t, n1, "n2:1")
		for i := range 3 {
			got, err := p.Ask(t.Context())
			if want := uint64(i) * 3_600_000; err != nil || got.Term != want {
				t.Errorf("got a Hello sampled at %d ms, %v, want %d ms", got.Term, err, want)
			}
			time.Sleep(time.Hour)
		}
	})
}

// A context that is already canceled also breaks the probe, even if the response arrives before the
// cancellation is noticed.
func TestProbe_Ask_EndedContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, n1, _ := openPair(t)
		p := probe(t, n1, "n2:1")
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		for range 2 {
			if got, err := p.Ask(ctx); !errors.Is(err, context.Canceled) {
				t.Errorf("got %+v, %v, want context.Canceled", got, err)
			}
		}
	})
}

// If two calls of Ask overlap, the second fails and the first receives its response.
func TestProbe_Ask_OneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, n1, _ := openPair(t)
		p := probe(t, n1, "n2:1")
		m.Delay("n1:1", "n2:1", time.Second)
		first := make(chan error)
		go func() { _, err := p.Ask(soon(t)); first <- err }()
		synctest.Wait()
		if _, err := p.Ask(soon(t)); !errors.Is(err, errConcurrentAsk) {
			t.Errorf("second Ask: got %v, want %v", err, errConcurrentAsk)
		}
		if err := <-first; err != nil {
			t.Errorf("first Ask: %v", err)
		}
	})
}

// Closing the probe or its transport ends an Ask that is waiting for a silent peer. A second Close
// is harmless.
func TestProbe_Close_EndsAsk(t *testing.T) {
	closers := map[string]func(*Transport, *Probe) error{
		"probe":     func(_ *Transport, p *Probe) error { return p.Close() },
		"transport": func(n *Transport, _ *Probe) error { return n.Close() },
	}
	for name, closeIt := range closers {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, n1, _ := openPair(t)
				p := probe(t, n1, "n2:1")
				m.Cut("n1:1", "n2:1")
				request := make(chan error)
				go func() { _, err := p.Ask(context.Background()); request <- err }()
				synctest.Wait()
				for range 2 {
					if err := closeIt(n1, p); err != nil {
						t.Errorf("Close: %v", err)
					}
				}
				if err := <-request; !errors.Is(err, net.ErrClosed) {
					t.Errorf("Ask: got %v, want net.ErrClosed", err)
				}
			})
		})
	}
}

// Opening a probe over a cut link fails after 10 seconds, even if the context has no deadline.
func TestTransport_Probe_IsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, n1, _ := openPair(t)
		m.Cut("n1:1", "n2:1")
		start := time.Now()
		if _, err := n1.Probe(context.Background(), "n2:1"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the deadline", err)
		}
		conntest.WantElapsed(t, start, 10*time.Second)
	})
}

// A node disconnects a peer that sends probe requests but does not read the responses, so that the
// peer cannot block a goroutine forever.
func TestTransport_Probe_DisconnectsPeerThatDoesNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var responses atomic.Int64
		m, n1, _ := openPair(t, func(c *Config) {
			self := c.Self
			c.Self = func() Hello { responses.Add(1); return self() }
		})
		p := probe(t, n1, "n2:1")
		start := time.Now()
		m.Cut("n2:1", "n1:1")
		requests := make([]byte, 32<<10)
		for i := range requests {
			requests[i] = probeRequest
		}
		if _, err := p.conn.Write(requests); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		synctest.Wait()
		n := responses.Load()
		if n == 0 || n >= int64(len(requests)) {
			t.Fatalf("got %d responses to %d requests, want the responses to block on a full window", n, len(requests))
		}
		if _, err := p.conn.Write(requests[:1]); err != nil {
			t.Errorf("write while the cut hides the disconnect: got %v, want no error", err)
		}
		m.HealAll()
		if _, err := p.conn.Write(requests[:1]); err == nil {
			t.Error("the peer keeps the connection open")
		}
		conntest.WantElapsed(t, start, 10*time.Second)
	})
}

// A byte that is not a probe request ends the connection.
func TestTransport_ProbeGarbage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, n1, _ := openPair(t)
		p := probe(t, n1, "n2:1")
		conntest.Send(t, p.conn, "!")
		if _, err := p.Ask(soon(t)); err == nil {
			t.Error("Ask after garbage: no error")
		}
	})
}
