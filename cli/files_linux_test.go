package cli

import (
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// pipeTo creates a FIFO and passes its path to start. It returns the write end once a command has
// opened the FIFO for reading.
func pipeTo(t *testing.T, start func(fifo string)) *os.File {
	t.Helper()
	fifo := filepath.Join(t.TempDir(), "fifo")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	start(fifo)
	opened := make(chan *os.File, 1)
	go func() {
		f, _ := os.OpenFile(fifo, os.O_WRONLY, 0)
		opened <- f
	}()
	select {
	case f := <-opened:
		t.Cleanup(func() { f.Close() })
		return f
	case <-time.After(testTimeout):
		t.Fatal("the command did not open the FIFO")
		return nil
	}
}

func TestRun_SignalInterruptsABlockedFileRead(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		"list --key-file FIFO",
		"exec --key-file FIFO a -- true",
		"list --ca FIFO",
		"fault --schedule FIFO",
		"snapshot inspect FIFO",
		"timeline FIFO",
		"torture check FIFO",
	} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			var p *process
			pipeTo(t, func(fifo string) {
				p = launch(t, unusedAddress(t), splitLine(strings.Replace(line, "FIFO", strconv.Quote(fifo), 1))...)
			})
			p.signal(t, syscall.SIGTERM)
			if code := p.code(t); code != exitSignal+int(syscall.SIGTERM) {
				t.Errorf("exit code %d, want %d; stderr %q", code, exitSignal+int(syscall.SIGTERM), p.stderr.String())
			}
		})
	}
}

// --key-file accepts a pipe, such as the shell's process substitution <(…).
func TestRun_KeyFromPipe(t *testing.T) {
	t.Parallel()
	keys := make(chan string, 10)
	server := fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		keys <- r.Header.Get("X-Leasehold-Key")
		respond(w, http.StatusUnauthorized, map[string]any{"code": "unauthenticated"})
	})
	var p *process
	f := pipeTo(t, func(fifo string) { p = launch(t, server, "list", "--key-file", fifo) })
	if _, err := f.WriteString("nightly.secret\n"); err != nil {
		t.Fatal(err)
	}
	f.Close()
	p.code(t)
	if key := <-keys; key != "nightly.secret" {
		t.Errorf("the server got the key %q, want nightly.secret", key)
	}
}

// If exec loses its lease because its API key was removed, the error message names that cause.
func TestExec_RemovedKey_IsReportedAsTheCauseOfTheLoss(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	keys := filepath.Join(dir, "keys")
	nightly, _ := addKey(t, keys, "nightly", "write")
	addKey(t, keys, "ops", "admin")
	s := start(t, filepath.Join(dir, "data"), unusedAddress(t), "--keys", keys)
	p := launch(t, s.address, "exec", "--key-file", nightly, "--ttl", "4s", "a", "--", "sh", "-c", "echo up; sleep 100")
	p.line(t)
	text, err := os.ReadFile(keys)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.SplitAfter(string(text), "\n")
	rest := strings.Join(append(lines[:1:1], lines[2:]...), "")
	if err := os.WriteFile(keys, []byte(rest), 0o600); err != nil {
		t.Fatal(err)
	}
	if code := p.code(t); code != exitLost || !strings.Contains(p.stderr.String(), "last attempt: unauthenticated: ") {
		t.Errorf("got exit code %d and stderr %q, want %d and the cause unauthenticated", code, p.stderr.String(), exitLost)
	}
}

// A kill or a full disk can interrupt "leasehold key" in the middle of its write. The key file must
// keep its earlier content, and a later command must be able to add a key.
func TestKey_PartialWriteLeavesAUsableFile(t *testing.T) {
	t.Parallel()
	const limit = 512 // ulimit -f counts in blocks of this size
	for _, room := range []int{1, 8, 20, 80} {
		keys := filepath.Join(t.TempDir(), "keys")
		addKey(t, keys, "before", "read")
		before, err := os.ReadFile(keys)
		if err != nil {
			t.Fatal(err)
		}
		before = append(before, "#"+strings.Repeat("-", limit-room-len(before)-2)+"\n"...)
		if err := os.WriteFile(keys, before, 0o600); err != nil {
			t.Fatal(err)
		}
		p := launchCommand(t, asLeasehold(""), "sh", "-c", `ulimit -f 1; exec "$0" "$@"`, os.Args[0], "key", "--keys", keys, "name", "write", "jobs/")
		code := p.code(t)
		after, err := os.ReadFile(keys)
		if code == exitDone || err != nil || len(after) != limit || !strings.HasPrefix(string(after), string(before)) {
			t.Fatalf("with room for %d bytes: got exit code %d and read error %v, want a failure that keeps the earlier content:\n%s", room, code, err, after)
		}
		addKey(t, keys, "name", "read")
		run(t, "", "key", "--keys", keys, "before", "read").expect(t, exitUsage, "", "already has a key named before")
	}
}
