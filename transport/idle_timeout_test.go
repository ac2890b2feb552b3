package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/transport/conntest"
	"leasehold/transport/memory"
)

// slowNetwork takes so many bytes a second from whoever dials.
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
	deadline time.Time
}

func (c *slowConn) SetDeadline(t time.Time) error {
	c.deadline = t
	return c.Conn.SetDeadline(t)
}

func (c *slowConn) Write(p []byte) (int, error) {
	takes := time.Duration(len(p)) * time.Second / time.Duration(c.rate)
	if left := time.Until(c.deadline); !c.deadline.IsZero() && left < takes {
		time.Sleep(left)
		return 0, os.ErrDeadlineExceeded
	}
	time.Sleep(takes)
	return c.Conn.Write(p)
}

// A message of Raft that needs longer than its deadline on a slow link arrives, and so
// does the answer. When nothing moves any more the deadline holds.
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
				time.Sleep(timeout - time.Second) // it saves them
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
			t.Errorf("no answer: %v", err)
		}
		if err := <-received; err != nil {
			t.Errorf("not received: %v", err)
		}

		c.SetDeadline(time.Now().Add(timeout)) // nobody reads any more
		if _, err := c.Write(make([]byte, size)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("got %v, want that the deadline has passed", err)
		}
		start := time.Now()
		c.SetDeadline(start.Add(timeout))
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("got %v, want that the deadline has passed", err)
		}
		conntest.WantElapsed(t, start, timeout)
	})
}
