package process

import (
	"net"
	"testing"
)

func TestFree_ReleasesThePortAlthoughTheSocketHasACopy(t *testing.T) {
	l, err := Listen()
	if err != nil {
		t.Fatal(err)
	}
	inherited, err := l.(*net.TCPListener).File() // A child has such a copy between fork and exec.
	if err != nil {
		t.Fatal(err)
	}
	defer inherited.Close()

	free([]net.Listener{l})
	again, err := net.Listen("tcp", l.Addr().String())
	if err != nil {
		t.Fatalf("listen on the freed port: %v", err)
	}
	again.Close()
}
