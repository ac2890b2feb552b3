package cli

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The first node of three has started as far as systemd is concerned, and says for whom it
// waits. Were it to wait for a leader before that, systemd would kill it in the end.
func TestServe_TellsSystemd(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "leasehold-") // t.TempDir may be too long for the name of a socket
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	socket := filepath.Join(dir, "notify")
	systemd, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	said := func() string {
		_ = systemd.SetReadDeadline(time.Now().Add(testTimeout))
		b := make([]byte, 4096)
		n, err := systemd.Read(b)
		if err != nil {
			t.Fatal(err)
		}
		return string(b[:n])
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan int, 1)
	address, second, third := dead(t), dead(t), dead(t)
	go func() {
		ended <- Run(ctx, []string{
			"leasehold", "serve", "--id", "n1", "--address", address, "--data", filepath.Join(dir, "data"),
			"--cluster", "n1=" + address + ",n2=" + second + ",n3=" + third,
		}, io.Discard, io.Discard, func(name string) string { return map[string]string{socketVariable: socket}[name] })
	}()
	if first := said(); !strings.HasPrefix(first, "READY=1\nSTATUS=") {
		t.Errorf("it says first %q", first)
	}
	for status := ""; !strings.Contains(status, "waiting for n2 ("+second+"), n3 ("+third+")"); {
		status = said()
		if !strings.HasPrefix(status, "STATUS=") {
			t.Fatalf("it says %q", status)
		}
	}
	cancel()
	for state := ""; state != "STOPPING=1"; {
		state = said()
	}
	if code := <-ended; code != exitDone {
		t.Errorf("exit code %d", code)
	}
}
