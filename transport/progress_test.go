package transport

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/transport/conntest"
	"leasehold/transport/memory"
)

// slowNetwork limits writes on dialed connections to rate bytes per second.
type slowNetwork struct {
	Network
	rate int
}

func (n slowNetwork) Dial(ctx context.Context, to string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, to)
	return &slowConn{Conn: c, rate: n.rate}, err
}

type slowConn struct {
	net.Conn
	rate     int
	deadline atomic.Pointer[time.Time] // a progress report extends it during a Write
}

func (c *slowConn) SetDeadline(t time.Time) error {
	c.deadline.Store(&t)
	return c.Conn.SetDeadline(t)
}

func (c *slowConn) Write(p []byte) (int, error) {
	takes := time.Duration(len(p)) * time.Second / time.Duration(c.rate)
	if d := c.deadline.Load(); d != nil && !d.IsZero() && time.Until(*d) < takes {
		time.Sleep(time.Until(*d))
		return 0, os.ErrDeadlineExceeded
	}
	time.Sleep(takes)
	return c.Conn.Write(p)
}

// A Raft message that takes longer than its deadline on a slow link still arrives, and so does the
// response. The deadline takes effect only when the transfer stops making progress.
func TestTransport_Raft_SlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout, size = 5 * time.Second, 500_000
		m := memory.New()
		near := open(t, "n1", slowNetwork{m.Host("n1:1"), 20_000}, "n1:1")
		far := open(t, "n2", m.Host("n2:1"), "n2:1")
		received := make(chan error, 1)
		go func() {
			c, err := far.Raft().Accept()
			if err == nil {
				_, err = io.ReadFull(c, make([]byte, size))
				time.Sleep(timeout - time.Second) // the time to store the entries
				c.Write([]byte{1})
			}
			received <- err
		}()
		c, err := near.Raft().Dial("n2:1", timeout)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.SetDeadline(time.Now().Add(timeout))
		if n, err := c.Write(make([]byte, size)); n != size || err != nil {
			t.Fatalf("%d of %d bytes were sent: %v", n, size, err)
		}
		if _, err := io.ReadFull(c, make([]byte, 1)); err != nil {
			t.Errorf("reading the response: %v", err)
		}
		if err := <-received; err != nil {
			t.Errorf("the receiver could not read the message: %v", err)
		}

		c.SetDeadline(time.Now().Add(timeout)) // the receiver no longer reads
		if _, err := c.Write(make([]byte, size)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("stalled Write: got %v, want a timeout", err)
		}

		idle, err := near.Raft().Dial("n2:1", timeout) // Raft does not use a connection after an error.
		if err != nil {
			t.Fatal(err)
		}
		defer idle.Close()
		start := time.Now()
		idle.SetDeadline(start.Add(timeout))
		if _, err := idle.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("stalled Read: got %v, want a timeout", err)
		}
		conntest.WantElapsed(t, start, timeout)
	})
}

// Raft's deadline for a large snapshot is distant. It must not delay the replacement of a silent
// connection, and a long installation must not look like silence.
func TestTransport_Raft_SilenceDuringSnapshot(t *testing.T) {
	const timeout, size = 2 * time.Minute, 4 << 20
	for _, tc := range []struct {
		name      string
		read      int64         // bytes that reach the receiver
		install   time.Duration // time until the receiver responds
		want      error
		wantAfter time.Duration // give or take a second
	}{
		{"long installation", size, time.Minute, nil, time.Minute},
		{"installation hangs", size, time.Hour, os.ErrDeadlineExceeded, size*installTimePerByte + maxSilence},
		{"data stops", 0, time.Hour, os.ErrDeadlineExceeded, maxSilence},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := memory.New()
				near, far := open(t, "n1", m.Host("n1:1"), "n1:1"), open(t, "n2", m.Host("n2:1"), "n2:1")
				var receiver sync.WaitGroup
				defer receiver.Wait()
				receiver.Go(func() {
					if c, err := far.Raft().Accept(); err == nil {
						io.CopyN(io.Discard, c, tc.read)
						time.Sleep(tc.install)
						c.Write([]byte{1})
					}
				})
				c, err := near.Raft().Dial("n2:1", timeout)
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
				began := time.Now()
				c.SetDeadline(began.Add(timeout))
				if _, err = c.Write(bytes.Repeat([]byte{snapshotRequest}, size)); err == nil {
					_, err = c.Read(make([]byte, 1))
				}
				if took := time.Since(began); !errors.Is(err, tc.want) || (took-tc.wantAfter).Abs() > time.Second {
					t.Errorf("got %v after %v, want %v after %v", err, took, tc.want, tc.wantAfter)
				}
			})
		})
	}
}

// The receiver reads a request slowly, as if through a proxy. Writes of the large request block for
// longer than the timeout, and the small request fits into the buffer of the network.
func TestTransport_Raft_ProgressReportsExtendTheDeadline(t *testing.T) {
	const timeout, pieceSize = 5 * time.Second, 1000
	response := []byte{1, progressByte}
	for _, tc := range []struct {
		name string
		size int
		stop bool
	}{
		{"small request", 10_000, false},
		{"large request", 150_000, false},
		{"receiver stops reading", 150_000, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := memory.New()
				near, far := open(t, "n1", m.Host("n1:1"), "n1:1"), open(t, "n2", m.Host("n2:1"), "n2:1")
				var receiver sync.WaitGroup
				defer receiver.Wait()
				receiver.Go(func() {
					c, err := far.Raft().Accept()
					for read := pieceSize; err == nil && !(tc.stop && read > tc.size/10); read += pieceSize {
						time.Sleep(time.Second)
						if _, err = io.ReadFull(c, make([]byte, pieceSize)); err == nil && read%tc.size == 0 {
							_, err = c.Write(response)
						}
					}
				})
				c, err := near.Raft().Dial("n2:1", timeout)
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
				for range 2 { // The connection is reused.
					c.SetDeadline(time.Now().Add(timeout))
					got := make([]byte, len(response))
					if _, err = c.Write(make([]byte, tc.size)); err == nil {
						_, err = io.ReadFull(c, got)
					}
					if tc.stop {
						if !errors.Is(err, os.ErrDeadlineExceeded) {
							t.Errorf("got %v and %v, want a timeout", got, err)
						}
						return
					}
					if err != nil || !bytes.Equal(got, response) {
						t.Fatalf("got %v and %v, want %v", got, err, response)
					}
				}
			})
		})
	}
}
