package cli

import (
	"os"
	"strings"
	"syscall"
	"testing"
)

// Nodes keep serving if their log is a closed or a full pipe, and transfer the leadership when they
// are stopped.
func TestServe_NobodyReadsTheLog(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"closed", "full"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, w, err := os.Pipe()
			if err != nil {
				t.Fatal(err)
			}
			defer w.Close()
			defer r.Close()
			if name == "closed" {
				r.Close()
			} else {
				fill := int(w.Fd()) // Fd switches the pipe to blocking mode, like a shell's pipe
				if err := syscall.SetNonblock(fill, true); err != nil {
					t.Fatal(err)
				}
				for err == nil {
					_, err = syscall.Write(fill, make([]byte, 4096))
				}
				if err := syscall.SetNonblock(fill, false); err != nil {
					t.Fatal(err)
				}
			}
			x := newTrio(t)
			for _, n := range x.Nodes {
				n.Log = w
			}
			leader := x.start()
			run(t, x.all, "acquire", "--ttl", "1h", "a").expect(t, exitDone, "token", "")
			x.stop(leader)
			x.leader(leader)
			run(t, x.all, "get", "a").expect(t, exitDone, "held", "")
		})
	}
}

// When the reader of stdout closes the pipe, a command exits promptly, even if it has nothing to
// print. It releases its lease or leaves the queue.
func TestOutput_ClosedPipeEndsTheCommand(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	s.acquire(t, "taken")
	for _, args := range []string{"watch --since 0", "elect --observe taken", "hold a", "acquire --wait 1m taken", "hold --wait 1m taken"} {
		p := launch(t, s.address, strings.Fields(args)...)
		if strings.Contains(args, "--wait") {
			s.until(t, "it waits", func() bool { return s.lease(t, "taken").Waiters == 1 })
		} else {
			p.line(t)
		}
		p.pipe.Close()
		if code := p.code(t); code != exitSignal+int(syscall.SIGPIPE) || p.stderr.String() != "" {
			t.Errorf("%s: got exit code %d and stderr %q, want the code of SIGPIPE and no message", args, code, p.stderr.String())
		}
	}
	s.wasReleased(t, "a")
	if l := s.lease(t, "taken"); l.Waiters != 0 || l.Holder != "w1" {
		t.Errorf("the lease is %+v, want it held by w1 and without waiters", l)
	}
}

// If acquire cannot print the token, nobody can use the grant, so acquire releases it.
func TestAcquire_UnwritableOutput_ReleasesTheGrant(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	for _, to := range []string{"| true", ">/dev/full"} {
		// The loop waits until a write fails, because a pipe accepts output until its reader has exited.
		p := launchCommand(t, asLeasehold(s.address), "bash", "-c", `set -o pipefail; (while (echo); do sleep 0.01; done; exec "$0" acquire a) `+to, os.Args[0])
		if code := p.code(t); code == exitDone {
			t.Errorf("%s: exit code %d, want a failure", to, code)
		}
		s.wasReleased(t, "a")
	}
}

// A closed stderr only loses the messages of exec and elect. Their exit codes stay the same, and
// the lease ends up free.
func TestExec_StderrClosed(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	for args, want := range map[string]int{
		"exec a -- sh -c 'echo up; exec sleep 100'":  exitLost,
		"elect a -- sh -c 'echo up; exec sleep 100'": exitSignal + int(syscall.SIGTERM),
	} {
		p := launchCommand(t, asLeasehold(s.address), "bash", "-c", `exec 2> >(exec 2>&-); sleep 0.2; exec "$0" `+args, os.Args[0])
		p.line(t)
		s.revoke(t, "a")
		if want != exitLost {
			p.line(t) // elect has started the command again
			p.signal(t, syscall.SIGTERM)
		}
		if code := p.code(t); code != want {
			t.Errorf("%s: exit code %d, want %d", args, code, want)
		}
		if l := s.lease(t, "a"); l.State != "free" {
			t.Errorf("%s: the lease is %+v, want it free", args, l)
		}
	}
}
