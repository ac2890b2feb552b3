package work

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// While a worker is paused, its reads, writes and dials block, and they complete when it resumes.
// Overlapping pauses last until the last of them has ended.
func TestPauser_BlocksConnectionsUntilResumed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPauser(new(atomic.Uint64))
		near, far := net.Pipe()
		dial := p.wrap(func(context.Context, string, string) (net.Conn, error) { return near, nil })
		c, err := dial(t.Context(), "tcp", "n1:8000")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		defer far.Close()
		begun := time.Now()
		p.pause()
		p.pause()
		time.AfterFunc(time.Second, p.resume)
		time.AfterFunc(3*time.Second, p.resume)
		go far.Write([]byte("in"))
		buffer := make([]byte, 8)
		n, err := c.Read(buffer)
		if took := time.Since(begun); string(buffer[:n]) != "in" || err != nil || took != 3*time.Second {
			t.Errorf("Read returned %q, %v after %v, want \"in\" after 3s", buffer[:n], err, took)
		}
		p.pause()
		time.AfterFunc(time.Second, p.resume)
		written := make(chan error)
		go func() {
			_, err := c.Write([]byte("out"))
			written <- err
		}()
		n, err = far.Read(buffer)
		if took := time.Since(begun); string(buffer[:n]) != "out" || err != nil || took != 4*time.Second || <-written != nil {
			t.Errorf("the peer read %q, %v after %v, want \"out\" after 4s", buffer[:n], err, took)
		}
		p.pause()
		time.AfterFunc(time.Second, p.resume)
		if _, err := dial(t.Context(), "tcp", "n1:8000"); err != nil || time.Since(begun) != 5*time.Second {
			t.Errorf("the dial returned after %v with the error %v, want success after 5s", time.Since(begun), err)
		}
	})
}
