package conntest

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

// Send writes a text.
func Send(t *testing.T, c net.Conn, text string) {
	t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		t.Fatal(err)
	}
}

// WantText expects the connection to yield just that, waiting for it.
func WantText(t *testing.T, c net.Conn, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(c, got); err != nil || string(got) != want {
		t.Errorf("Read: got %q, %v, want %q", got, err, want)
	}
}

// WantSilence expects the connection to yield nothing for so long.
func WantSilence(t *testing.T, c net.Conn, d time.Duration) {
	t.Helper()
	c.SetReadDeadline(time.Now().Add(d))
	defer c.SetReadDeadline(time.Time{})
	n, err := c.Read(make([]byte, 1))
	if n != 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("Read: got %d bytes, %v, want silence", n, err)
	}
	if timeout := net.Error(nil); !errors.As(err, &timeout) || !timeout.Timeout() {
		t.Errorf("%v does not say that it is a timeout", err)
	}
}

// WantEnd expects the connection to be over for its reader, and closes it.
func WantEnd(t *testing.T, c net.Conn, want error) {
	t.Helper()
	if n, err := c.Read(make([]byte, 1)); n != 0 || !errors.Is(err, want) {
		t.Errorf("Read: got %d bytes, %v, want %v", n, err, want)
	}
	c.Close()
}

// WantElapsed expects exactly that much time of a bubble to have passed.
func WantElapsed(t *testing.T, start time.Time, want time.Duration) {
	t.Helper()
	if got := time.Since(start); got != want {
		t.Errorf("elapsed: got %v, want %v", got, want)
	}
}
