package work

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"
)

func TestResetAfterResponse_ResetsOnceTheBodyIsRead(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	near, err := resetAfterResponse(new(net.Dialer).DialContext)(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer near.Close()
	far, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	deadline := time.Now().Add(30 * time.Second)
	if err := errors.Join(near.SetDeadline(deadline), far.SetDeadline(deadline)); err != nil {
		t.Fatal(err)
	}

	for _, part := range []string{"HTTP/1.1 200 OK\r\n\r\n", `{"token":4}` + "\n"} {
		if _, err := io.WriteString(far, part); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(near, make([]byte, len(part))); err != nil {
			t.Fatalf("read %q: %v", part, err)
		}
	}
	if _, err := far.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the server got %v, want a reset", err)
	}
}
