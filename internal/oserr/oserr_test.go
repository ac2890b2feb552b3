package oserr

import (
	"io"
	"net"
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"
)

func TestIs_RecognizesTheErrorsOfThisSystem(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	errs := make(map[syscall.Errno]error)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	address, deadline := l.Addr().String(), time.Now().Add(time.Minute)
	_, errs[syscall.EADDRINUSE] = net.Listen("tcp", address)

	client, err := net.DialTimeout("tcp", address, time.Minute)
	must(err)
	defer client.Close()
	must(client.SetDeadline(deadline))
	must(l.(*net.TCPListener).SetDeadline(deadline))
	server, err := l.Accept()
	must(err)
	must(server.(*net.TCPConn).SetLinger(0))
	must(server.Close())
	// Wine sometimes reports a reset as the end of the stream.
	if _, err := client.Read(make([]byte, 1)); err != io.EOF || runtime.GOOS != "windows" {
		errs[syscall.ECONNRESET] = err
	}

	must(l.Close())
	_, errs[syscall.ECONNREFUSED] = net.DialTimeout("tcp", address, time.Minute)

	r, w, err := os.Pipe()
	must(err)
	defer w.Close()
	must(r.Close())
	_, errs[syscall.EPIPE] = w.WriteString("x")

	for kind, err := range errs {
		for other := range onWindows {
			if got := Is(err, other); got != (other == kind) {
				t.Errorf("Is(%v, %v) = %v, want %v", err, other, got, other == kind)
			}
		}
	}
}
