package cli

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/supervise"
)

// fullPipe returns a named pipe on which every write blocks, and its reading end.
func fullPipe(t *testing.T) (path string, reader *os.File) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	reader, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { reader.Close() })
	writer, err := syscall.Open(path, syscall.O_WRONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(writer)
	for err == nil {
		_, err = syscall.Write(writer, make([]byte, 4096))
	}
	return path, reader
}

// launchStalled starts leasehold with a full pipe as its standard error.
func launchStalled(t *testing.T, s *server, args ...string) (p *process, reader *os.File) {
	t.Helper()
	path, reader := fullPipe(t)
	shell := []string{"-c", `exec "$@" 2>"$0"`, path, os.Args[0]}
	return launchCommand(t, asLeasehold(s.address), "sh", append(shell, args...)...), reader
}

func TestStalledStderr_BlocksNoEnding(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, args, script string
		state              string // of the lease, after the script has ended
		code               int
		message            string
	}{
		{"start", "elect --ttl 1h", "exit 3", wire.StateFree, 3, "leading a"},
		{"remaining process", "exec --ttl 1h --grace 10ms", "sleep 100 & exit 3", wire.StateFree, 3, "sent SIGTERM"},
		{"crash", "exec --ttl 3s --lock-delay 1m", "kill -KILL $$", wire.StateCooling, 137, leftToExpire},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := startSingleNode(t)
			p, reader := launchStalled(t, s, append(strings.Fields(tt.args), "a", "--", "sh", "-c", "echo up; "+tt.script)...)
			p.line(t)
			s.until(t, "the lease is "+tt.state, func() bool { return s.lease(t, "a").State == tt.state })

			_ = reader.SetReadDeadline(soon())
			text, err := io.ReadAll(reader)
			if got := strings.TrimLeft(string(text), "\x00"); err != nil || !strings.Contains(got, tt.message) {
				t.Errorf("the late reader got %q and error %v, want %q", got, err, tt.message)
			}
			if code := p.code(t); code != tt.code {
				t.Errorf("exit code %d, want %d", code, tt.code)
			}
		})
	}
}

func TestStalledStderr_ElectLeadsAgainAfterARevoke(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	p, _ := launchStalled(t, s, "elect", "--ttl", "5s", "a", "--", "sh", "-c", "echo up; exec sleep 100")
	p.line(t)
	if _, err := s.api(t).Revoke(t.Context(), wire.RevokeRequest{Name: "a", Token: s.lease(t, "a").Token, Reason: "test"}); err != nil {
		t.Fatal(err)
	}
	p.line(t)
	p.signal(t, syscall.SIGTERM)
	if code := p.code(t); code != 143 {
		t.Errorf("exit code %d, want 143", code)
	}
	s.wasReleased(t, "a")
}

func TestStalledOutput_OneSIGTERMEndsTheRun(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	s.acquire(t, "taken")
	unreachable := " --timeout 100ms --server " + unusedAddress(t)
	for name, tt := range map[string]struct {
		args string
		code int
	}{
		"lease is taken":       {"exec taken -- true", exitNotAcquired},
		"usage error":          {"exec --unknown a -- true", exitUsage},
		"exec without server":  {"exec --wait 1h" + unreachable + " a -- true", 143},
		"elect without server": {"elect" + unreachable + " a -- true", 143},
		"observer":             {"elect --observe taken", 143},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, signal := context.WithCancelCause(t.Context())
			defer signal(nil)
			stalled := writerFunc(func([]byte) (int, error) {
				signal(&supervise.SignalError{Signal: syscall.SIGTERM})
				<-t.Context().Done()
				return 0, io.ErrClosedPipe
			})
			env := map[string]string{serversVariable: s.address}
			ended := make(chan int, 1)
			go func() {
				ended <- Run(ctx, strings.Fields("leasehold "+tt.args), stalled, stalled, func(name string) string { return env[name] })
			}()
			select {
			case code := <-ended:
				if code != tt.code {
					t.Errorf("exit code %d, want %d", code, tt.code)
				}
			case <-time.After(testTimeout):
				t.Error("the run did not end")
			}
		})
	}
}
