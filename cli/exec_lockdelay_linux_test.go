package cli

import (
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"leasehold/httpapi/wire"
)

const leftToExpire = "is left to expire"

// launchOnce runs a script under exec or elect. If elect leads again, the script exits with 9.
func launchOnce(t *testing.T, s *server, args, script string) *process {
	t.Helper()
	script = `[ ! -e "$0" ] || exit 9; : >"$0"; ulimit -c 0; ` + script
	return launch(t, s.address, append(strings.Fields(args), "--", "sh", "-c", script, filepath.Join(t.TempDir(), "ran"))...)
}

func forExecAndElect(t *testing.T, name string, test func(t *testing.T, command string, hasDelay bool)) {
	for _, command := range []string{"exec", "elect"} {
		for _, hasDelay := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/%s/delay=%v", name, command, hasDelay), func(t *testing.T) {
				t.Parallel()
				if hasDelay {
					test(t, command+" --lock-delay 1s", true)
				} else {
					test(t, command, false)
				}
			})
		}
	}
}

func TestLockDelay_FollowsOnlyAnInterruptedCommand(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	const runs = "echo up; exec sleep 100"
	// The guard has reported the command's exit before it reaps the orphan, so "up" follows that report.
	const inGrace = `gone() { while [ -e /proc/$1 ]; do sleep 0.01; done; }
		(gone $$; gone $(sh -c 'sleep 0.05 & echo $!'); ` + runs + `) & exit 3`
	killGuard := func(t *testing.T, p *process) { signalAll(syscall.SIGKILL, p.guard(t)) }
	// The first signal ends a script, but not the worker that the script has started.
	const slowWorker = "(trap '' TERM INT; " + runs + "); exit 3"
	stopTwice := func(t *testing.T, p *process) {
		script := onlyChild(t, p.guard(t))
		p.signal(t, syscall.SIGTERM)
		s.until(t, "the script ends", func() bool { return !alive(script) })
		p.signal(t, syscall.SIGINT) // another SIGTERM so soon would count as the same request
	}
	for i, tt := range []struct {
		name, flags, script string
		event               func(*testing.T, *process) // happens when the script has printed a line
		code                int
		reason              string // "" if the job ends in order
	}{
		{name: "failure", script: "exit 1", code: 1},
		{name: "code 128", script: "exit 128", code: 128},
		{name: "code 255", script: "exit 255", code: 255},
		{name: "code for TERM", script: "exit 143", code: 143},
		{name: "HUP", script: "kill -HUP $$", code: 129},
		{name: "PIPE", script: "kill -PIPE $$", code: 141},
		{name: "Ctrl-C", script: runs, code: 130, event: func(_ *testing.T, p *process) { signalAll(syscall.SIGINT, -p.cmd.Process.Pid) }},
		{name: "stopped service", script: runs, code: 143, event: func(t *testing.T, p *process) { p.signal(t, syscall.SIGTERM) }},
		{name: "end of grace", flags: "--grace 10ms", script: "sleep 100 & exit 3", code: 3},
		{name: "KILL at the end of grace", flags: "--grace 10ms", script: "trap '' TERM; sleep 100 & exit 3", code: 3},

		{name: "KILL", script: "kill -KILL $$", code: 137, reason: "signal 9 (killed)"},
		{name: "SEGV", script: "kill -SEGV $$", code: 139, reason: "signal 11"},
		{name: "code for ABRT", script: "exit 134", code: 134, reason: "code for signal 6"},
		{name: "second signal", flags: "--grace 1m", script: slowWorker, event: stopTwice, code: 143, reason: "second signal"},
		{name: "killed guard", script: runs, event: killGuard, code: 137, reason: "helper process"},
		{name: "killed guard in grace", flags: "--grace 1m", script: inGrace, event: killGuard, code: 3, reason: "helper process"},
		{name: "killed monitor", script: runs, code: 137, reason: "helper process", event: func(t *testing.T, p *process) { signalAll(syscall.SIGKILL, p.monitor(t)) }},
	} {
		forExecAndElect(t, tt.name, func(t *testing.T, command string, hasDelay bool) {
			name := fmt.Sprint(strings.ReplaceAll(command, " ", ""), i)
			p := launchOnce(t, s, command+" --ttl 1h "+tt.flags+" "+name, tt.script)
			if tt.event != nil {
				p.line(t)
				tt.event(t, p)
			}
			if code := p.code(t); code != tt.code {
				t.Errorf("exit code %d, want %d", code, tt.code)
			}
			state, lines, reason := wire.StateFree, 0, ""
			if hasDelay && tt.reason != "" {
				state, lines, reason = wire.StateHeld, 1, tt.reason
			}
			if got := s.lease(t, name).State; got != state {
				t.Errorf("the lease is %s, want %s", got, state)
			}
			if got := p.stderr.String(); strings.Count(got, leftToExpire) != lines || !strings.Contains(got, reason) {
				t.Errorf("stderr is %q, want %d lines with %q and %q", got, lines, reason, leftToExpire)
			}
		})
	}
}

// Only the renewals fail, so a release would reach the node while the grant is live.
func TestLockDelay_FollowsALoss(t *testing.T) {
	t.Parallel()
	forExecAndElect(t, "renewals fail", func(t *testing.T, command string, hasDelay bool) {
		s := startSingleNode(t)
		var failing atomic.Bool
		var releases atomic.Int32 // of the first grant
		node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.address})
		node.ErrorLog = log.New(t.Output(), "", 0)
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch path := r.URL.Path; {
			case !failing.Load():
			case strings.HasPrefix(path, "/v1/renew"):
				w.WriteHeader(http.StatusBadGateway)
				return
			case path == "/v1/release" && (!hasDelay || s.lease(t, "a").State == wire.StateHeld):
				releases.Add(1) // on a busy machine, a harmless release can follow the expiry
			case path == "/v1/acquire":
				failing.Store(false)
			}
			node.ServeHTTP(w, r)
		}))
		t.Cleanup(proxy.Close)
		p := launchOnce(t, s, command+" --ttl 5s --no-discovery --server "+proxy.URL+" a", "echo up; exec sleep 100")
		p.line(t)
		failing.Store(true)
		want := exitLost
		if strings.HasPrefix(command, "elect") {
			want = 9 // it has led again
		}
		if code := p.code(t); code != want {
			t.Errorf("exit code %d, want %d", code, want)
		}
		if released := releases.Load() > 0; released == hasDelay {
			t.Errorf("released = %v, want %v", released, !hasDelay)
		}
		if said := strings.Contains(p.stderr.String(), leftToExpire); said != hasDelay {
			t.Errorf("stderr contains %q = %v, want %v", leftToExpire, said, hasDelay)
		}
	})
	forExecAndElect(t, "revoked", func(t *testing.T, command string, _ bool) {
		s := startSingleNode(t)
		p := launchOnce(t, s, command+" --ttl 5s a", "echo up; exec sleep 100")
		p.line(t)
		if _, err := s.api(t).Revoke(t.Context(), wire.RevokeRequest{Name: "a", Token: s.lease(t, "a").Token, Reason: "test"}); err != nil {
			t.Fatal(err)
		}
		p.code(t)
		if got := p.stderr.String(); !strings.Contains(got, "revoked") || strings.Contains(got, leftToExpire) {
			t.Errorf("stderr is %q, want a report of the revoke, and none of an expiry", got)
		}
	})
}
