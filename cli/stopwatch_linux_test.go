package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"leasehold/cli/internal/stopwatch"
)

// readUntil reads the JSON lines of "leasehold stopwatch" until it finds the given event, and
// returns that line.
func (p *process) readUntil(t *testing.T, event string) (s stopwatch.Summary) {
	t.Helper()
	for s.Event != event {
		if err := json.Unmarshal([]byte(p.line(t)), &s); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// The stopwatch's probes need a majority, so a leader without one does not count as available. The
// summary reports how long the current gap has lasted.
func TestStopwatch_NoMajority_IsAnUnendedGap(t *testing.T) {
	t.Parallel()
	one, two, dir := unusedAddress(t), unusedAddress(t), t.TempDir()
	flags := []string{"--cluster", "n1=" + one + ",n2=" + two, "--heartbeat-timeout", "1s", "--election-timeout", "1s"}
	n1 := startAsync(t, filepath.Join(dir, "n1"), one, flags...)
	n2 := startAsync(t, filepath.Join(dir, "n2"), two, append([]string{"--id", "n2"}, flags...)...)
	waitUntilReady(t, one) // the stopwatch would give up on a cluster that is slow to form
	watch := launch(t, one, "stopwatch", "--json", "--heartbeat-timeout", "1s")
	watch.readUntil(t, stopwatch.Ready)
	n2.stop(t)
	n1.until(t, "it knows that it has no majority", func() bool {
		r, err := http.Get("http://" + one + "/readyz")
		if err != nil {
			return false
		}
		defer r.Body.Close()
		body, _ := io.ReadAll(r.Body)
		return strings.Contains(string(body), "n1 reaches 1 of 2 voters")
	})
	watch.signal(t, syscall.SIGTERM)
	if s := watch.readUntil(t, "summary"); s.Unended < 150 {
		t.Errorf("summary %+v, want a gap that has not ended", s)
	}
	if code := watch.code(t); code != exitSignal+int(syscall.SIGTERM) || strings.Contains(watch.stderr.String(), "signal") {
		t.Errorf("after SIGTERM: got exit code %d and stderr %q, want 143 and no message about the signal", code, watch.stderr.String())
	}
}

// Both gaps are far shorter than the heartbeat timeout that the stopwatch assumes, so
// their length cannot tell them apart.
func TestStopwatch_DistinguishesCrashFromGracefulStop(t *testing.T) {
	t.Parallel()
	for signal, want := range map[syscall.Signal]string{syscall.SIGKILL: stopwatch.Outage, syscall.SIGTERM: stopwatch.Handover} {
		t.Run(signal.String(), func(t *testing.T) {
			t.Parallel()
			x := newTrio(t, "--heartbeat-timeout", "1s", "--election-timeout", "1s")
			x.start()
			for _, n := range x.Nodes {
				waitUntilReady(t, n.Address)
			}
			watch := launch(t, x.Nodes[0].Address, "stopwatch", "--json", "--outages", "1", "--heartbeat-timeout", "1m")
			next := func() (g stopwatch.Gap) {
				if err := json.Unmarshal([]byte(watch.line(t)), &g); err != nil {
					t.Fatal(err)
				}
				return g
			}
			leader := next().Leader
			x.must(syscall.Kill(x.Node(leader).Process().PID(), signal))
			if g := next(); g.Event != want || g.Before != leader || g.Fast != (want == stopwatch.Outage) {
				t.Fatalf("reported %+v, want event %q after %s", g, want, leader)
			}
			if want == stopwatch.Outage {
				if s := watch.readUntil(t, "summary"); s.Outages != 1 || s.Fast != 1 {
					t.Errorf("summary %+v, want one fast failover", s)
				}
				if code := watch.code(t); code != exitDone {
					t.Errorf("exit code %d, want %d", code, exitDone)
				}
			}
		})
	}
}

// waitUntilReady waits until the node at the address knows a leader.
func waitUntilReady(t *testing.T, address string) {
	t.Helper()
	c := http.Client{Timeout: time.Second}
	for deadline := time.After(testTimeout); ; {
		if r, err := c.Get("http://" + address + "/readyz"); err == nil {
			r.Body.Close()
			if r.StatusCode == http.StatusOK {
				return
			}
		}
		select {
		case <-deadline:
			t.Fatalf("%s is not ready after %v", address, testTimeout)
		case <-time.After(20 * time.Millisecond):
		}
	}
}
