package conntest

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

// Send writes text to c and stops the test if the write fails.
func Send(t *testing.T, c net.Conn, text string) {
	t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		t.Fatal(err)
	}
}

// WantText reads len(want) bytes from c and checks that they equal want.
func WantText(t *testing.T, c net.Conn, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(c, got); err != nil || string(got) != want {
		t.Errorf("Read: got %q, %v, want %q", got, err, want)
	}
}

// WantSilence checks that nothing can be read from c for the duration d.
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

// WantEnd checks that the next read from c fails with the error want, and then closes c.
func WantEnd(t *testing.T, c net.Conn, want error) {
	t.Helper()
	if n, err := c.Read(make([]byte, 1)); n != 0 || !errors.Is(err, want) {
		t.Errorf("Read: got %d bytes, %v, want %v", n, err, want)
	}
	c.Close()
}

// WantElapsed checks that exactly the duration want has passed since start. It is meant for the
// fake clock of testing/synctest.
func WantElapsed(t *testing.T, start time.Time, want time.Duration) {
	t.Helper()
	if got := time.Since(start); got != want {
		t.Errorf("elapsed: got %v, want %v", got, want)
	}
}
