package memory

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/transport/conntest"
)

// connectedPair returns a new network and both ends of a connection from host a to host b.
func connectedPair(t *testing.T) (m *Network, a, b net.Conn) {
	t.Helper()
	m = New()
	l := listen(t, m.Host("b"), "b")
	a, err := m.Host("a").Dial(soon(t), "b")
	if err != nil {
		t.Fatal(err)
	}
	if b, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close(); b.Close() })
	return m, a, b
}

// soon returns a context with a 20-second timeout, so that a blocked call fails the test instead of
// hanging.
func soon(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	t.Cleanup(cancel)
	return ctx
}

func listen(t *testing.T, h *Host, address string) net.Listener {
	t.Helper()
	l, err := h.Listen(address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

// Data written during a cut arrives complete and in order after healing, and so does EOF.
func TestNetwork_Cut_StallsAndHealsWithoutLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, a, b := connectedPair(t)
		conntest.Send(t, a, "be")
		conntest.WantText(t, b, "be")
		m.Cut("a", "b")
		conntest.Send(t, a, "fore ")
		conntest.Send(t, a, "and after")
		a.Close()
		conntest.WantSilence(t, b, time.Minute)
		m.Heal("a", "b")
		conntest.WantText(t, b, "fore and after")
		conntest.WantEnd(t, b, io.EOF)
	})
}

// Healing a link wakes a blocked reader.
func TestNetwork_Heal_WakesReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, a, b := connectedPair(t)
		m.Cut("a", "b")
		conntest.Send(t, a, "x")
		start := time.Now()
		time.AfterFunc(time.Hour, m.HealAll)
		conntest.WantText(t, b, "x")
		conntest.WantElapsed(t, start, time.Hour)
	})
}

// A cut stops one direction only.
func TestNetwork_Cut_OneWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, a, b := connectedPair(t)
		m.Cut("a", "b")
		conntest.Send(t, a, "stalled")
		conntest.Send(t, b, "flows")
		conntest.WantText(t, a, "flows")
		conntest.WantSilence(t, b, time.Minute)
	})
}

// Data that arrived before a cut can be read. Data that was still in flight cannot.
func TestNetwork_Cut_KeepsWhatHadArrived(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, a, b := connectedPair(t)
		conntest.Send(t, a, "arrived")
		m.Delay("a", "b", time.Second)
		conntest.Send(t, a, "under way")
		m.Cut("a", "b")
		conntest.WantText(t, b, "arrived")
		conntest.WantSilence(t, b, time.Minute)
	})
}

// A dial blocks while either direction is cut, and completes when the cut is healed.
func TestNetwork_Cut_HoldsDials(t *testing.T) {
	for _, cut := range [][2]string{{"a", "b"}, {"b", "a"}} {
		synctest.Test(t, func(t *testing.T) {
			m := New()
			listen(t, m.Host("b"), "b")
			m.Cut(cut[0], cut[1])

			start := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if _, err := m.Host("a").Dial(ctx, "b"); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("Dial over a cut: got %v, want the deadline", err)
			}
			conntest.WantElapsed(t, start, time.Second)

			time.AfterFunc(time.Second, func() { m.Heal(cut[0], cut[1]) })
			c, err := m.Host("a").Dial(soon(t), "b")
			if err != nil {
				t.Fatal(err)
			}
			c.Close()
			conntest.WantElapsed(t, start, 2*time.Second)
		})
	}
}

// A dial is refused immediately if the address has no listener, or if its listener was closed.
func TestNetwork_Dial_Refused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := New()
		start := time.Now()
		for range 2 {
			if _, err := m.Host("a").Dial(context.Background(), "b"); !errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("got %v, want connection refused", err)
			}
			listen(t, m.Host("b"), "b").Close()
		}
		conntest.WantElapsed(t, start, 0)
	})
}

// A host listens on its own address only.
func TestNetwork_Listen_OtherAddress(t *testing.T) {
	if _, err := New().Host("a").Listen("b"); !errors.Is(err, syscall.EADDRNOTAVAIL) {
		t.Errorf("got %v, want address not available", err)
	}
}

// A delay is the latency of one direction, and connecting takes a round trip. Shortening the delay
// does not reorder data.
func TestNetwork_Delay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, a, b := connectedPair(t)
		m.Delay("a", "b", 3*time.Second)
		m.Delay("b", "a", time.Second)
		start := time.Now()
		conntest.Send(t, a, "slow ")
		conntest.WantElapsed(t, start, 0)
		m.Delay("a", "b", time.Second)
		conntest.Send(t, a, "quick")
		conntest.WantText(t, b, "slow quick")
		conntest.WantElapsed(t, start, 3*time.Second)
		conntest.Send(t, b, "back")
		conntest.WantText(t, a, "back")
		conntest.WantElapsed(t, start, 4*time.Second)

		c, err := m.Host("a").Dial(soon(t), "b")
		if err != nil {
			t.Fatal(err)
		}
		conntest.WantElapsed(t, start, 6*time.Second)
		c.Close()
	})
}

// After Close, the peer reads the remaining data and then EOF, and can no longer write. The closed
// end can neither read nor write.
func TestNetwork_Close(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := connectedPair(t)
		conntest.Send(t, a, "last words")
		a.Close()
		conntest.WantEnd(t, a, net.ErrClosed)
		if _, err := a.Write([]byte("x")); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Write after Close: got %v, want net.ErrClosed", err)
		}
		if err := a.Close(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("second Close: got %v, want net.ErrClosed", err)
		}
		if _, err := b.Write([]byte("x")); !errors.Is(err, syscall.EPIPE) {
			t.Errorf("Write to a closed peer: got %v, want a broken pipe", err)
		}
		conntest.WantText(t, b, "last words")
		conntest.WantEnd(t, b, io.EOF)
	})
}

// Write blocks when the window is full, until the peer reads or the deadline passes.
func TestNetwork_Write_WaitsForReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := connectedPair(t)
		start := time.Now()
		a.SetWriteDeadline(start.Add(time.Second))
		n, err := a.Write(make([]byte, window+1))
		if n != window || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("Write: got %d bytes, %v, want %d and the deadline", n, err, window)
		}
		conntest.WantElapsed(t, start, time.Second)

		a.SetWriteDeadline(time.Time{})
		sent := bytes.Repeat([]byte("0123456789"), window)
		go func() { a.Write(sent); a.Close() }()
		got, err := io.ReadAll(b)
		if err != nil || !bytes.Equal(got[window:], sent) {
			t.Errorf("ReadAll: got %d bytes, %v, want %d", len(got), err, window+len(sent))
		}
	})
}

// Closing either end unblocks a Write that is waiting for the window.
func TestNetwork_Write_EndedByClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, want := range []error{net.ErrClosed, syscall.EPIPE} {
			_, a, b := connectedPair(t)
			ended := make(chan error)
			go func() { _, err := a.Write(make([]byte, window+1)); ended <- err }()
			synctest.Wait()
			if want == net.ErrClosed {
				a.Close()
			} else {
				b.Close()
			}
			if err := <-ended; !errors.Is(err, want) {
				t.Errorf("Write: got %v, want %v", err, want)
			}
		}
	})
}

// Setting a deadline affects a Read that is already blocked. Clearing the deadline makes the
// connection usable again.
func TestNetwork_SetDeadline_WhileReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := connectedPair(t)
		start := time.Now()
		time.AfterFunc(time.Second, func() { b.SetDeadline(time.Now().Add(time.Second)) })
		if _, err := b.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("Read: got %v, want the deadline", err)
		}
		conntest.WantElapsed(t, start, 2*time.Second)
		if _, err := b.Write([]byte("x")); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("Write: got %v, want the deadline", err)
		}
		b.SetDeadline(time.Time{})
		conntest.Send(t, a, "again")
		conntest.WantText(t, b, "again")
	})
}

// A crash closes the host's listeners and connections, and its peers read EOF. A new process can
// then use the address, while the crashed Host stays disconnected.
func TestNetwork_Crash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := New()
		old := m.Host("b")
		l := listen(t, old, "b")
		listen(t, m.Host("a"), "a")
		a, err := m.Host("a").Dial(soon(t), "b")
		if err != nil {
			t.Fatal(err)
		}
		queued, err := old.Dial(soon(t), "a")
		if err != nil {
			t.Fatal(err)
		}

		m.Crash("b")
		conntest.WantEnd(t, a, io.EOF)
		conntest.WantEnd(t, queued, net.ErrClosed)
		if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept: got %v, want net.ErrClosed", err)
		}
		if _, err := m.Host("a").Dial(soon(t), "b"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("Dial to the crashed host: got %v, want connection refused", err)
		}

		listen(t, m.Host("b"), "b")
		for _, again := range []struct {
			from *Host
			to   string
			want error
		}{{m.Host("a"), "b", nil}, {m.Host("b"), "a", nil}, {old, "a", syscall.ENETDOWN}} {
			c, err := again.from.Dial(soon(t), again.to)
			if !errors.Is(err, again.want) {
				t.Errorf("Dial to %s: got %v, want %v", again.to, err, again.want)
			}
			if c != nil {
				c.Close()
			}
		}
	})
}

// Closing the listener of a crashed process does not affect the listener of its successor.
func TestNetwork_Crash_OldListener(t *testing.T) {
	m := New()
	old := listen(t, m.Host("b"), "b")
	m.Crash("b")
	listen(t, m.Host("b"), "b")
	old.Close()
	c, err := m.Host("a").Dial(soon(t), "b")
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
}

// reach lists the pairs of hosts that can connect, as "ab ba …".
func reach(t *testing.T, m *Network, hosts ...string) string {
	t.Helper()
	var pairs []string
	for _, from := range hosts {
		for _, to := range hosts {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if c, err := m.Host(from).Dial(ctx, to); err == nil {
				pairs = append(pairs, from+to)
				c.Close()
			}
			cancel()
		}
	}
	slices.Sort(pairs)
	return strings.Join(pairs, " ")
}

// Partition separates groups of hosts. Isolate separates one host from all others, including hosts
// that are added later. HealAll undoes both.
func TestNetwork_PartitionAndIsolate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := New()
		for _, host := range []string{"a", "b", "c", "d"} {
			listen(t, m.Host(host), host)
		}
		check := func(what, want string, hosts ...string) {
			t.Helper()
			if got := reach(t, m, hosts...); got != want {
				t.Errorf("%s: got %s, want %s", what, got, want)
			}
		}
		m.Partition([]string{"a", "b"}, []string{"c"})
		check("partitioned", "aa ab ba bb cc", "a", "b", "c")
		check("on no side", "cc cd dc dd", "c", "d")
		m.HealAll()
		check("healed", "aa ab ac ba bb bc ca cb cc", "a", "b", "c")

		m.Isolate("a")
		check("isolated", "aa bb bc cb cc", "a", "b", "c")
		listen(t, m.Host("e"), "e") // no link to it was ever used
		check("comes later", "aa bb be eb ee", "a", "b", "e")
		m.HealAll()
		check("healed again", "aa ae ea ee", "a", "e")
	})
}

// The network forgets a connection when both of its ends are closed.
func TestNetwork_ForgetsClosedConnections(t *testing.T) {
	m, a, b := connectedPair(t)
	a.Close()
	b.Close()
	if len(m.connected) != 0 {
		t.Errorf("the network still tracks %d connection ends, want 0", len(m.connected))
	}
}
