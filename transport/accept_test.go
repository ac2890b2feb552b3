package transport

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/transport/conntest"
	"leasehold/transport/memory"
)

// connect opens a connection and sends nothing on it.
func connect(t *testing.T, m *memory.Network, to string) net.Conn {
	t.Helper()
	c, err := m.Host("client").Dial(soon(t), to)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// A connection that does not identify its protocol within 10 seconds is closed. A connection that
// sends an invalid preamble is closed immediately.
func TestTransport_UnidentifiedConnection_IsClosed(t *testing.T) {
	hello, err := newFrame(kindRaft, someHello)
	if err != nil {
		t.Fatal(err)
	}
	preamble := string(hello.bytes())
	tests := map[string]struct {
		sent  string
		after time.Duration
	}{
		"silent":             {"", 10 * time.Second},
		"half the magic":     {preamble[:2], 10 * time.Second},
		"half a preamble":    {preamble[:20], 10 * time.Second},
		"all but a byte":     {preamble[:len(preamble)-1], 10 * time.Second},
		"garbage":            {"\x00garbage", 0},
		"garbage, 4 bytes":   {"\x00LSX", 0},
		"HTTP, not accepted": {"GET / HTTP/1.1\r\n\r\n", 10 * time.Second},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, _, _ := openPair(t)
				start := time.Now()
				c := connect(t, m, "n1:1")
				conntest.Send(t, c, test.sent)
				conntest.WantEnd(t, c, io.EOF)
				conntest.WantElapsed(t, start, test.after)
			})
		})
	}
}

// The deadline covers the whole preamble. Sending it one byte at a time does not extend it.
func TestTransport_TricklingPreamble_GetsNoMoreTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _, _ := openPair(t)
		start := time.Now()
		c := connect(t, m, "n1:1")
		trickled := make(chan struct{})
		go func() {
			defer close(trickled)
			for i := 0; ; i++ {
				if _, err := c.Write([]byte{(magic + "\x01\x01\xff\xff")[min(i, headerLen-1)]}); err != nil {
					return
				}
				time.Sleep(time.Second)
			}
		}()
		conntest.WantEnd(t, c, io.EOF)
		conntest.WantElapsed(t, start, 10*time.Second)
		<-trickled
	})
}

// The HTTP server receives every byte that the client sent, and the timeout for unidentified
// connections no longer applies.
func TestTransport_HTTP_IsPassedOnUntouched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, n1, _ := openPair(t)
		c := connect(t, m, "n1:1")
		conntest.Send(t, c, "G")
		got, err := n1.HTTP().Accept()
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		conntest.Send(t, c, "ET / HTTP/1.1\r\n\r\n\x00\xff")
		c.Close()
		if text, err := io.ReadAll(got); err != nil || string(text) != "GET / HTTP/1.1\r\n\r\n\x00\xff" {
			t.Errorf("the server read %q, %v, want the bytes that the client sent", text, err)
		}
		got.Close()
	})
}

// After the preamble, a Raft connection carries bytes unchanged in both directions, and may stay
// idle indefinitely.
func TestTransport_Raft_IsPassedOnUntouched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, n1, n2 := openPair(t)
		near, err := n1.Raft().Dial("n2:1", time.Second)
		if err != nil {
			t.Fatal(err)
		}
		conntest.Send(t, near, "\x00LSH")
		far, err := n2.Raft().Accept()
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		conntest.Send(t, near, "!")
		conntest.Send(t, far, "answer")
		got := make([]byte, 5)
		if _, err := io.ReadFull(far, got); err != nil || string(got) != "\x00LSH!" {
			t.Errorf("the acceptor read %q, %v, want the bytes that the dialer sent", got, err)
		}
		got = make([]byte, 6)
		if _, err := io.ReadFull(near, got); err != nil || string(got) != "answer" {
			t.Errorf("the dialer read %q, %v, want the bytes that the acceptor sent", got, err)
		}
		near.Close()
		far.Close()
	})
}

// Connections that send nothing, or only part of a preamble, do not delay other connections.
func TestTransport_SlowConnections_DelayNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _, n2 := openPair(t)
		for i := range 100 {
			conntest.Send(t, connect(t, m, "n1:1"), "\x00LSH\x01"[:i%6])
		}
		synctest.Wait()
		start := time.Now()
		p, err := n2.Probe(soon(t), "n1:1")
		if err != nil {
			t.Fatal(err)
		}
		p.Close()
		conntest.WantElapsed(t, start, 0)
	})
}

// Closing the HTTP or Raft listener ends its Accept and rejects new connections of its protocol.
// The other protocols keep working.
func TestTransport_ClosedSubListener(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, n1, n2 := openPair(t)
		n1.HTTP().Close()
		if _, err := n1.HTTP().Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept: got %v, want net.ErrClosed", err)
		}
		c := connect(t, m, "n1:1")
		conntest.Send(t, c, "GET / HTTP/1.1\r\n\r\n")
		conntest.WantEnd(t, c, io.EOF)

		checkAppendEntries(t, n2, n1)
		n1.Raft().Close()
		var refused *RefusedError
		if _, err := n2.Raft().Dial("n1:1", time.Second); !errors.As(err, &refused) {
			t.Errorf("Dial of a closed Raft: got %v, want a refusal", err)
		}
		p, err := n2.Probe(soon(t), "n1:1")
		if err != nil {
			t.Fatal(err)
		}
		p.Close()
	})
}

// flakyNetwork returns a listener whose Accept fails once with each of errs, and then works.
type flakyNetwork struct {
	Network
	errs []error
}

type flakyListener struct {
	net.Listener
	errs []error
}

func (n flakyNetwork) Listen(address string) (net.Listener, error) {
	l, err := n.Network.Listen(address)
	return &flakyListener{l, n.errs}, err
}

func (l *flakyListener) Accept() (net.Conn, error) {
	if len(l.errs) > 0 {
		err := l.errs[0]
		l.errs = l.errs[1:]
		return nil, err
	}
	return l.Listener.Accept()
}

// When the process is out of file descriptors, the transport logs each failed Accept and retries
// with a backoff of at most one second.
func TestTransport_AcceptErrors_AreSurvived(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memory.New()
		var log bytes.Buffer
		flaky := flakyNetwork{m.Host("n1:1"), make([]error, 12)}
		for i := range flaky.errs {
			flaky.errs[i] = &net.OpError{Op: "accept", Err: os.NewSyscallError("accept4", syscall.EMFILE)}
		}
		logging := func(c *Config) { c.Logger = hclog.New(&hclog.LoggerOptions{Output: &log}) }
		n1 := open(t, "n1", flaky, "n1:1", logging)
		n2 := open(t, "n2", m.Host("n2:1"), "n2:1")

		start := time.Now()
		p, err := n2.Probe(soon(t), "n1:1")
		if err != nil {
			t.Fatal(err)
		}
		p.Close()
		// 5, 10, 20, …, 640 ms, then a second for each of the last four.
		conntest.WantElapsed(t, start, 1275*time.Millisecond+4*time.Second)
		n1.Close()
		if got := strings.Count(log.String(), "too many open files"); got != len(flaky.errs) {
			t.Errorf("logged %d times, want %d:\n%s", got, len(flaky.errs), log.String())
		}
	})
}

// When the underlying listener fails permanently, Accept on the HTTP and Raft listeners returns an
// error instead of blocking.
func TestTransport_ListenerGone_EndsAccept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, n1, _ := openPair(t)
		m.Crash("n1:1")
		for _, l := range []net.Listener{n1.HTTP(), n1.Raft()} {
			if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
				t.Errorf("Accept: got %v, want net.ErrClosed", err)
			}
		}
	})
}

func TestTransport_Refusal_IsLoggedUnlessTheNodeHasDialedItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		m := memory.New()
		onOneDirectory := func(c *Config) {
			self := Hello{ID: "n1", Incarnation: "a", Address: c.Address}
			c.Self = func() Hello { return self }
			c.Admit = func(_ string, from Hello) error { return errors.New("refused " + from.Address) }
			c.Logger = hclog.New(&hclog.LoggerOptions{Output: &log})
		}
		n1 := open(t, "n1", m.Host("n1:1"), "n1:1", onOneDirectory)
		for _, from := range []*Transport{n1, open(t, "n1", m.Host("copy:1"), "copy:1", onOneDirectory)} {
			if _, err := from.Probe(soon(t), "n1:1"); !errors.As(err, new(*RefusedError)) {
				t.Errorf("the probe returned %v; want a refusal", err)
			}
			synctest.Wait()
		}
		if got := log.String(); strings.Contains(got, "refused n1:1") || !strings.Contains(got, "refused copy:1") {
			t.Errorf("the log has %q; want a warning only about copy:1", got)
		}
	})
}

// Repeated refusals are logged at most once per second, with a count of the suppressed warnings.
func TestTransport_Warnings_AreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		w := warnings{logger: hclog.New(&hclog.LoggerOptions{Output: &log})}
		for range 250 {
			w.warn("refused")
			time.Sleep(10 * time.Millisecond)
		}
		if got := strings.Count(log.String(), "refused"); got != 3 {
			t.Errorf("got %d lines in 2.5 seconds, want 3:\n%s", got, log.String())
		}
		if !strings.Contains(log.String(), "more_not_shown=99") {
			t.Errorf("the log lacks the count of 99 suppressed warnings:\n%s", log.String())
		}
	})
}
