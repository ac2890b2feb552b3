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
	"leasehold/httpapi/wire"
	"leasehold/timeline"
)

// holdProcess is a hold --json in a process of its own.
type holdProcess struct {
	*process
	file string // for leasehold timeline, with the lines that were read
}

func startHolder(t *testing.T, s *server, args ...string) *holdProcess {
	t.Helper()
	p := launch(t, s.address, append([]string{"hold", "--json"}, args...)...)
	return &holdProcess{p, filepath.Join(t.TempDir(), "hold.jsonl")}
}

// told reads the next line.
func (p *holdProcess) told(t *testing.T) (l timeline.Line) {
	t.Helper()
	line := p.line(t)
	f, err := os.OpenFile(p.file, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o666)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	fmt.Fprintln(f, line)
	if err := json.Unmarshal([]byte(line), &l); err != nil {
		t.Fatalf("%q: %v", line, err)
	}
	return l
}

// until reads lines up to the first one about an event.
func (p *holdProcess) until(t *testing.T, event string) timeline.Line {
	t.Helper()
	for {
		if l := p.told(t); l.Event == event {
			return l
		}
	}
}

// A worker that is stopped in the middle of its work, for longer than its TTL, always
// sends its write when it wakes up, and only then notices that it has lost the lease.
// With its token the write is refused; without, it undoes what its successor wrote.
func TestHold_LateWrite(t *testing.T) {
	t.Parallel()
	for name, flags := range map[string][]string{"fenced": nil, "unfenced": {"--unfenced"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := alone(t)
			startCounter := func(name string, more ...string) *holdProcess {
				args := append([]string{"--holder", name, "--count", "n", "a"}, more...)
				return startHolder(t, s, append(args, flags...)...)
			}
			a := startCounter("a", "--ttl", "1s", "--work", "2s")
			grant := a.told(t)
			if grant.Event != timeline.Held || grant.Token == 0 || grant.Token != s.lease(t, "a").Token {
				t.Errorf("it begins with %+v", grant)
			}
			a.until(t, timeline.Read)
			a.signal(t, syscall.SIGSTOP)
			longEnough := time.After(hold.MinPause + 200*time.Millisecond) // to be noticed

			b := startCounter("b", "--work", "1ms", "--wait", "1m")
			successor := b.until(t, timeline.Held)
			for range 3 {
				b.until(t, timeline.Wrote)
			}
			b.signal(t, syscall.SIGTERM)
			if code := b.code(t); code != 128+int(syscall.SIGTERM) {
				t.Errorf("the successor exits with %d", code)
			}
			end := b.until(t, timeline.Released)
			if *end.BeliefMillis != end.ClockMillis-successor.ClockMillis {
				t.Errorf("the successor believed from %+v to %+v", successor, end)
			}

			<-longEnough
			a.signal(t, syscall.SIGCONT)
			woke := a.told(t)
			write := a.told(t)
			for write.Event == timeline.Woke { // a busy machine makes it stand still again
				write = a.told(t)
			}
			lost := a.told(t)
			if woke.Event != timeline.Woke || woke.PauseMillis < hold.MinPause.Milliseconds() || lost.Event != timeline.Lost || lost.Why == "" {
				t.Errorf("it wakes with %+v and ends with %+v", woke, lost)
			}
			if code := a.code(t); code != exitLost {
				t.Errorf("exit code %d", code)
			}
			if rest := a.allGone(t, soon()); rest != "" {
				t.Errorf("there is more: %q", rest)
			}
			if successor.ClockMillis >= lost.ClockMillis || successor.Token <= grant.Token {
				t.Errorf("they did not believe in the lease at the same time: %+v, %+v", successor, lost)
			}

			reg := s.register(t, "n")
			want, left := timeline.Refused, strconv.FormatUint(reg.Accepted, 10)
			if flags != nil {
				want, left = timeline.Wrote, "1"
			}
			if write.Event != want || write.Value != "1" || *write.Fenced != (flags == nil) {
				t.Errorf("its late write is %+v, want it %s", write, want)
			}
			if reg.Value != left || reg.Accepted < 3 {
				t.Errorf("the register holds %s after %d accepted writes, want %s", reg.Value, reg.Accepted, left)
			}

			lacking := uint64(0)
			if flags != nil {
				lacking = reg.Accepted - 1
			}
			r := run(t, s.address, "timeline", "--json", b.file, a.file)
			var story timeline.Story
			if err := json.Unmarshal([]byte(r.stdout), &story); err != nil || r.code != exitDone {
				t.Fatalf("exit code %d, %v\n%s", r.code, err, r.stderr)
			}
			if story.OverlapMillis != *end.BeliefMillis || uint64(story.LostUpdates) != lacking {
				t.Errorf("belief overlap %d ms, want %d; %d updates lost, want %d", story.OverlapMillis, *end.BeliefMillis, story.LostUpdates, lacking)
			}
		})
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

// However a hold ends, its last line says so and its exit code too. What could be
// given back is free.
func TestHold_Ends(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	s := alone(t)
	ended := func(p *holdProcess, event string, code int) timeline.Line {
		t.Helper()
		l := p.until(t, event)
		if got := p.code(t); got != code || l.BeliefMillis == nil {
			t.Errorf("exit code %d, want %d, after %+v", got, code, l)
		}
		if rest := p.allGone(t, soon()); rest != "" {
			t.Errorf("there is more: %q", rest)
		}
		return l
	}
	startHold := func(args ...string) *holdProcess {
		p := startHolder(t, s, append([]string{"a"}, args...)...)
		p.until(t, timeline.Held)
		return p
	}

	if l := ended(startHold("--for", "300ms"), timeline.Released, exitDone); *l.BeliefMillis < 300 || *l.BeliefMillis > 10_000 {
		t.Errorf("it was held for %d ms", *l.BeliefMillis)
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
		t.Errorf("of the revocation it says %+v", l)
	}
	// The write is the first to tell.
	p = startHold("--count", "n", "--work", "1s", "--ttl", "1h")
	p.until(t, timeline.Read)
	s.revoke(t, "a")
	if l := p.told(t); l.Event != timeline.Refused || l.How != "revoked" {
		t.Errorf("of the write it says %+v", l)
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

// What it cannot count on, and what the command line cannot mean.
func TestHold_Refuses(t *testing.T) {
	t.Parallel()
	s := alone(t)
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
		{"a --server " + dead(t) + " --timeout 100ms", exitUnavailable, ""},
	} {
		run(t, s.address, slices.Concat([]string{"hold"}, strings.Fields(tt.line))...).expect(t, tt.code, "", tt.stderr)
	}
	s.wasReleased(t, "a")
}

// A holder that is stopped while its write is under way tells of it late: with the time at which
// it was sent, and the index at which it landed.
func TestHold_WriteToldLate(t *testing.T) {
	t.Parallel()
	s := alone(t)
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.address})
	processes := make(chan *holdProcess, 1)
	var writes atomic.Int32
	proxy := handle(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPut {
			node.ServeHTTP(w, r)
			return
		}
		if writes.Add(1) > 1 {
			_, _ = io.Copy(io.Discard, r.Body) // or the server does not notice that the client is gone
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
		t.Errorf("it was sent %d ms before it was told of: %+v", took, wrote)
	}
	if text, want := wrote.Sentence(), fmt.Sprintf("accepted at index %d (sent ", wrote.Index); !strings.Contains(text, want) {
		t.Errorf("people read %q, want %q in it", text, want)
	}
}
