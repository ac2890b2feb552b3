package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"leasehold/cli/internal/hold"
	"leasehold/cli/internal/timeline"
	"leasehold/httpapi/wire"
	"leasehold/supervise"
)

// holdProcess is a process that runs "leasehold hold --json".
type holdProcess struct {
	*process
	file string // a copy of the lines read so far, as input for "leasehold timeline"
}

func startHolder(t *testing.T, s *server, args ...string) *holdProcess {
	t.Helper()
	p := launch(t, s.address, append([]string{"hold", "--json"}, args...)...)
	return &holdProcess{p, filepath.Join(t.TempDir(), "hold.jsonl")}
}

// nextEvent reads and decodes the next line of output, and appends the line to p.file.
func (p *holdProcess) nextEvent(t *testing.T) (l timeline.Line) {
	t.Helper()
	line := p.line(t)
	f, err := os.OpenFile(p.file, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o666)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	fmt.Fprintln(f, line)
	if err := json.Unmarshal([]byte(line), &l); err != nil {
		t.Fatalf("decode the line %q: %v", line, err)
	}
	return l
}

// nextAction is like nextEvent, but skips the reports of pauses.
func (p *holdProcess) nextAction(t *testing.T) timeline.Line {
	t.Helper()
	for {
		if l := p.nextEvent(t); l.Event != timeline.Woke {
			return l
		}
	}
}

// until skips lines until it reads the given event, and returns that line.
func (p *holdProcess) until(t *testing.T, event string) timeline.Line {
	t.Helper()
	for {
		if l := p.nextEvent(t); l.Event == event {
			return l
		}
	}
}

// A holder is paused between its read and its write, for longer than its TTL. When it resumes, it
// sends the write before it notices that it has lost the lease. With a fencing token, the write is
// refused. Without a token, the write overwrites the updates of the next holder.
func TestHold_LateWriteIsRefusedOnlyWithFencing(t *testing.T) {
	t.Parallel()
	for name, flags := range map[string][]string{"fenced": nil, "unfenced": {"--unfenced"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSingleNode(t)
			startCounter := func(name string, more ...string) *holdProcess {
				args := append([]string{"--holder", name, "--count", "n", "a"}, more...)
				return startHolder(t, s, append(args, flags...)...)
			}
			a := startCounter("a", "--ttl", "2s", "--work", "2s")
			grant := a.nextEvent(t)
			if grant.Event != timeline.Held || grant.Token == 0 || grant.Token != s.lease(t, "a").Token {
				t.Errorf("the first event is %+v, want a held event with the token of the lease", grant)
			}
			a.until(t, timeline.Read)
			a.signal(t, syscall.SIGSTOP)
			longEnough := time.After(hold.MinPause + 200*time.Millisecond) // hold does not report a shorter pause

			b := startCounter("b", "--work", "1ms", "--wait", "1m")
			successor := b.until(t, timeline.Held)
			for range 3 {
				b.until(t, timeline.Wrote)
			}
			b.signal(t, syscall.SIGTERM)
			if code := b.code(t); code != 128+int(syscall.SIGTERM) {
				t.Errorf("the successor exited with %d after SIGTERM, want 143", code)
			}
			end := b.until(t, timeline.Released)
			if *end.BeliefMillis != end.ClockMillis-successor.ClockMillis {
				t.Errorf("the successor's BeliefMillis is not the time from %+v to %+v", successor, end)
			}

			<-longEnough
			resumed := supervise.MachineTime().Milliseconds()
			a.signal(t, syscall.SIGCONT)
			// A busy machine can cause further pauses, before and after the pause of the test.
			woke := a.nextEvent(t)
			for woke.ClockMillis < resumed {
				woke = a.nextEvent(t)
			}
			write, lost := a.nextAction(t), a.nextAction(t)
			if woke.Event != timeline.Woke || woke.PauseMillis < hold.MinPause.Milliseconds() || lost.Event != timeline.Lost || lost.Why == "" {
				t.Errorf("got the events %+v and %+v, want a reported pause and then a loss with a reason", woke, lost)
			}
			if code := a.code(t); code != exitLost {
				t.Errorf("exit code %d, want %d", code, exitLost)
			}
			if rest := a.allGone(t, soon()); rest != "" {
				t.Errorf("unexpected output after the last event: %q", rest)
			}
			if successor.ClockMillis >= lost.ClockMillis || successor.Token <= grant.Token {
				t.Errorf("the successor's grant %+v must have a higher token and precede the first holder's loss %+v", successor, lost)
			}

			reg := s.register(t, "n")
			want, wantValue := timeline.Refused, strconv.FormatUint(reg.Accepted, 10)
			if flags != nil {
				want, wantValue = timeline.Wrote, "1"
			}
			if write.Event != want || write.Value != "1" || *write.Fenced != (flags == nil) {
				t.Errorf("the late write is %+v, want the event %s", write, want)
			}
			if reg.Value != wantValue || reg.Accepted < 3 {
				t.Errorf("the register holds %s after %d accepted writes, want %s", reg.Value, reg.Accepted, wantValue)
			}

			wantLost := uint64(0)
			if flags != nil {
				wantLost = reg.Accepted - 1
			}
			r := run(t, s.address, "timeline", "--json", b.file, a.file)
			var story timeline.Story
			if err := json.Unmarshal([]byte(r.stdout), &story); err != nil || r.code != exitDone {
				t.Fatalf("timeline: got exit code %d and JSON error %v, want success:\n%s", r.code, err, r.stderr)
			}
			if story.OverlapMillis != *end.BeliefMillis || uint64(story.LostUpdates) != wantLost {
				t.Errorf("belief overlap %d ms, want %d; %d updates lost, want %d", story.OverlapMillis, *end.BeliefMillis, story.LostUpdates, wantLost)
			}
		})
	}
}

func TestHold_Unfenced_WritesToAFencedRegister(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	expectLine(t, s.address, "register put --token 1 n 7", exitDone, "", "")
	expectLine(t, s.address, "register put n 0", exitError, "", "--token, or pass --unfenced")
	if wrote := startHolder(t, s, "--count", "n", "--work", "1ms", "--unfenced", "a").until(t, timeline.Wrote); wrote.Value != "8" {
		t.Errorf("the first write is %+v, want the value 8", wrote)
	}
}

func (s *server) register(t *testing.T, name string) wire.Register {
	t.Helper()
	reg, err := s.api(t).Register(t.Context(), name, "")
	if err != nil {
		t.Fatal(err)
	}
	return reg
}

// For each way in which hold can end, its last event and its exit code give the reason. Hold
// releases the lease unless it has lost it.
func TestHold_ReportsHowItEnded(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	s := startSingleNode(t)
	ended := func(p *holdProcess, event string, code int) timeline.Line {
		t.Helper()
		l := p.until(t, event)
		if got := p.code(t); got != code || l.BeliefMillis == nil {
			t.Errorf("exit code %d, want %d, after %+v", got, code, l)
		}
		if rest := p.allGone(t, soon()); rest != "" {
			t.Errorf("unexpected output after the last event: %q", rest)
		}
		return l
	}
	startHold := func(args ...string) *holdProcess {
		p := startHolder(t, s, append([]string{"a"}, args...)...)
		p.until(t, timeline.Held)
		return p
	}

	if l := ended(startHold("--for", "300ms"), timeline.Released, exitDone); *l.BeliefMillis < 300 || *l.BeliefMillis > 10_000 {
		t.Errorf("with --for 300ms the lease was held for %d ms", *l.BeliefMillis)
	}
	s.wasReleased(t, "a")
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM} {
		p := startHold("--count", "n", "--work", "20ms")
		p.until(t, timeline.Read)
		p.signal(t, sig)
		p.until(t, timeline.Wrote)
		ended(p, timeline.Released, 128+int(sig))
		s.wasReleased(t, "a")
	}

	p := startHold("--ttl", "3s")
	s.revoke(t, "a")
	if l := ended(p, timeline.Lost, exitLost); l.How != "revoked" || l.Index == 0 {
		t.Errorf("after the revoke the event is %+v, want the cause revoked and an index", l)
	}
	// With a long TTL no renewal is due, so hold learns of the revoke from its refused write.
	p = startHold("--count", "n", "--work", "1s", "--ttl", "1h")
	p.until(t, timeline.Read)
	s.revoke(t, "a")
	if l := p.nextEvent(t); l.Event != timeline.Refused || l.How != "revoked" {
		t.Errorf("the event of the write is %+v, want it refused because of the revoke", l)
	}
	ended(p, timeline.Lost, exitLost)

	p = startHold("--ttl", "3s")
	s.stop(t)
	p.until(t, timeline.Uncertain)
	ended(p, timeline.Lost, exitLost)
}

func (s *server) revoke(t *testing.T, name string) {
	t.Helper()
	_, err := s.api(t).Revoke(t.Context(), wire.RevokeRequest{Name: name, Token: s.lease(t, name).Token, Reason: "test"})
	if err != nil {
		t.Fatal(err)
	}
}

// Hold fails if the register is not a number, the lease is held, the command line is invalid, or no
// server responds.
func TestHold_ReportsErrors(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	s.acquire(t, "taken")
	run(t, s.address, "register", "put", "text", "one").expect(t, exitDone, "", "")
	for _, tt := range []struct {
		line   string
		code   int
		stderr string
	}{
		{"a --count text", exitError, `cannot increment register text: its value "one" is not a number`},
		{"taken", exitNotAcquired, "held by w1"},
		{"taken --wait 50ms", exitNotAcquired, ""},
		{"", exitUsage, "the NAME of a lease is missing"},
		{"a --work 1s", exitUsage, "--work needs --count"},
		{"--unfenced a", exitUsage, "--unfenced needs --count"},
		{"a --count b//c", exitUsage, "--count: "},
		{"a --for 0s", exitUsage, "greater than 0"},
		{"a --holder=", exitUsage, "holder"},
		{"a --server " + unusedAddress(t) + " --timeout 100ms", exitUnavailable, ""},
	} {
		run(t, s.address, slices.Concat([]string{"hold"}, strings.Fields(tt.line))...).expect(t, tt.code, "", tt.stderr)
	}
	s.wasReleased(t, "a")
}

// A holder that is paused while its write is in flight reports the write late. The report must
// include when the write was sent, and the log index at which it was applied.
func TestHold_PausedDuringAWrite_ReportsWhenItWasSent(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.address})
	processes := make(chan *holdProcess, 1)
	var writes atomic.Int32
	proxy := fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPut {
			node.ServeHTTP(w, r)
			return
		}
		if writes.Add(1) > 1 {
			_, _ = io.Copy(io.Discard, r.Body) // otherwise the server does not notice the disconnect
			<-r.Context().Done()
			return
		}
		landed := httptest.NewRecorder()
		node.ServeHTTP(landed, r)
		h := <-processes
		h.signal(t, syscall.SIGSTOP)
		elapse(hold.MinPause + 200*time.Millisecond) // hold does not report a shorter pause
		w.Write(landed.Body.Bytes())
		h.signal(t, syscall.SIGCONT)
	})
	h := &holdProcess{launch(t, proxy, "hold", "--json", "--count", "n", "--work", "1ms", "a"), filepath.Join(t.TempDir(), "hold.jsonl")}
	processes <- h
	wrote := h.until(t, timeline.Wrote)
	if took := wrote.ClockMillis - wrote.SentMillis; took < hold.MinPause.Milliseconds() || wrote.Index != s.register(t, "n").Writes[0].Index {
		t.Errorf("the write was reported %d ms after it was sent, want at least the pause and the register's index: %+v", took, wrote)
	}
	if text, want := wrote.Sentence(), fmt.Sprintf("accepted at index %d (sent ", wrote.Index); !strings.Contains(text, want) {
		t.Errorf("the text form is %q, want it to contain %q", text, want)
	}
}
