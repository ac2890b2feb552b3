package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/transport/conntest"
	"leasehold/transport/memory"
)

// Raft's Dial retries until the node starts listening. If the timeout passes first, it returns the
// cause of the failure.
func TestTransport_RaftDial_WaitsForNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memory.New()
		n1 := open(t, "n1", m.Host("n1:1"), "n1:1")
		start := time.Now()
		if _, err := n1.Raft().Dial("n2:1", time.Second); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("got %v, want connection refused", err)
		}
		conntest.WantElapsed(t, start, time.Second)

		go func() {
			time.Sleep(10*dialPause + time.Millisecond)
			open(t, "n2", m.Host("n2:1"), "n2:1")
		}()
		start = time.Now()
		c, err := n1.Raft().Dial("n2:1", 5*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		c.Close()
		conntest.WantElapsed(t, start, 11*dialPause)
	})
}

// A refused dialer learns the reason and the identity of the refusing node. That node's Admit
// function receives the channel and the dialer's Hello.
func TestTransport_Refusal_Arrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var request []string
		m := memory.New()
		open(t, "n1", m.Host("n1:1"), "n1:1", func(c *Config) {
			c.Admit = func(channel string, from Hello) error {
				mu.Lock()
				defer mu.Unlock()
				request = append(request, channel+" "+from.ID)
				return errors.New("another cluster")
			}
		})
		n2 := open(t, "n2", m.Host("n2:1"), "n2:1")

		_, raftErr := n2.Raft().Dial("n1:1", dialPause/2) // too short for a second attempt
		_, probeErr := n2.Probe(soon(t), "n1:1")
		for _, err := range []error{raftErr, probeErr} {
			var refused *RefusedError
			if !errors.As(err, &refused) {
				t.Fatalf("got %v, want a *RefusedError", err)
			}
			if refused.Text != "another cluster" || refused.From.ID != "n1" || refused.Address != "n1:1" {
				t.Errorf("got the refusal %+v, want the reason from n1 at n1:1", refused)
			}
		}
		if got, want := fmt.Sprint(request), "[raft n2 probe n2]"; got != want {
			t.Errorf("Admit was called with %s, want %s", got, want)
		}
	})
}

// A refusal also arrives over real TCP. The receiver must read all that was sent before it closes
// the connection, or the TCP reset could discard the response.
func TestTransport_Refusal_Arrives_TCP(t *testing.T) {
	refuse := func(c *Config) { c.Admit = func(string, Hello) error { return errors.New("another cluster") } }
	n1 := open(t, "n1", TCP(), "127.0.0.1:0", refuse)
	n2 := open(t, "n2", TCP(), "127.0.0.1:0")
	var refused *RefusedError
	if _, err := n2.Probe(soon(t), n1.Addr().String()); !errors.As(err, &refused) || refused.Text != "another cluster" {
		t.Errorf("got %v, want a *RefusedError", err)
	}
}

// A mismatch of protocol versions produces an error that names the version, whichever side has the
// other version.
func TestTransport_OtherVersion(t *testing.T) {
	other := frame{version: 9, kind: 77, body: []byte("not even JSON")}
	t.Run("dials", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			m, _, _ := openPair(t)
			c := connect(t, m, "n1:1")
			conntest.Send(t, c, string(other.bytes()))
			response, err := readFrame(c)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := response.parseResponse("n1:1"); !strings.Contains(fmt.Sprint(err), "received version 9") {
				t.Errorf("the response is %v, want a refusal that names version 9", err)
			}
			conntest.WantEnd(t, c, io.EOF)
		})
	})
	t.Run("is dialled", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			m, n1, _ := openPair(t)
			respondWith(t, m, "other:1", string(other.bytes()))
			_, err := n1.Probe(soon(t), "other:1")
			if !strings.Contains(fmt.Sprint(err), "received version 9") {
				t.Errorf("Probe returned %v, want an error that names version 9", err)
			}
		})
	})
}

func listen(t *testing.T, m *memory.Network, at string) net.Listener {
	l, err := m.Host(at).Listen(at)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

// respondWith listens at an address, writes response to the first connection, and keeps that
// connection open until the test ends.
func respondWith(t *testing.T, m *memory.Network, at, response string) {
	l := listen(t, m, at)
	go func() {
		if c, err := l.Accept(); err == nil {
			io.WriteString(c, response)
			<-t.Context().Done()
			c.Close()
		}
	}()
}

// Dialing something that is not a leasehold node fails by the deadline, with an error that names
// the cause.
func TestTransport_Dial_FailsIfPeerIsNotANode(t *testing.T) {
	tests := map[string]struct {
		response string
		want     string
		after    time.Duration
	}{
		"another server":  {"HTTP/1.1 400 Bad Request\r\n\r\n", "is not a leasehold node", 0},
		"no response":     {"", "context deadline exceeded", 3 * time.Second},
		"half a response": {magic + "\x01\x01\x00\x05", "context deadline exceeded", 3 * time.Second},
		"no hello":        {magic + "\x01\x01\x00\x01{", "cannot decode the other node's hello", 0},
		"odd kind":        {magic + "\x01\x05\x00\x01{", "is not a leasehold node", 0},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, n1, _ := openPair(t)
				respondWith(t, m, "other:1", test.response)
				start := time.Now()
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				defer cancel()
				_, err := n1.Probe(ctx, "other:1")
				if got := fmt.Sprint(err); !strings.Contains(got, test.want) || !strings.Contains(got, "other:1") {
					t.Errorf("got %v, want it to name the address and say %q", err, test.want)
				}
				conntest.WantElapsed(t, start, test.after)
			})
		})
	}
	t.Run("disconnects", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			m, n1, _ := openPair(t)
			l := listen(t, m, "other:1")
			go func() {
				if c, err := l.Accept(); err == nil {
					readFrame(c)
					c.Close()
				}
			}()
			if _, err := n1.Probe(soon(t), "other:1"); !strings.Contains(fmt.Sprint(err), "closed the connection without a response") {
				t.Errorf("Probe returned %v, want an error that reports the closed connection", err)
			}
		})
	})
	t.Run("no listener", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			_, n1, _ := openPair(t)
			if _, err := n1.Probe(context.Background(), "nobody:1"); !errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("got %v, want connection refused", err)
			}
		})
	})
}

func TestTransport_Refusal_IsSentBeforeRefusedIsCalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, calls := memory.New(), make(chan Hello)
		open(t, "n1", m.Host("n1:1"), "n1:1", func(c *Config) {
			c.Self = func() Hello { return Hello{ID: "n1", Credential: "a", Proofs: []string{"b"}} }
			c.Admit = func(string, Hello) error { return errors.New("another life") }
			c.Refused = func(from Hello) { calls <- from }
		})
		_, err := open(t, "n2", m.Host("n2:1"), "n2:1").Probe(soon(t), "n1:1")
		select {
		case from := <-calls:
			if from.ID != "n2" {
				t.Errorf("Refused was called for %q, want n2", from.ID)
			}
		case <-time.After(time.Second):
			t.Error("Refused was not called")
		}
		refused, ok := errors.AsType[*RefusedError](err)
		if !ok {
			t.Fatalf("while Refused was blocked, the probe returned %v, want a refusal", err)
		}
		if h := refused.From; h.Credential != "" || h.Proofs != nil {
			t.Errorf("the refusal has the hello %+v, want no credential and no proofs", h)
		}
	})
}
