package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/supervise"
)

// eventServer starts a server that streams the events. It then keeps the stream open like a real
// node, unless disconnect is set. It returns its address and the list of requested URIs.
func eventServer(t *testing.T, disconnect bool, events ...wire.Event) (address string, requested *[]string) {
	t.Helper()
	requested = new([]string)
	url := fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/events" {
			http.NotFound(w, r)
			return
		}
		*requested = append(*requested, r.RequestURI)
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprintf(w, "event: heartbeat\ndata: {\"since\":1,\"leader\":{\"id\":\"n1\"}}\n\n")
		for _, ev := range events {
			data, _ := json.Marshal(ev)
			fmt.Fprintf(w, "id: %d\nevent: %s\ndata: %s\n\n", ev.Index, ev.Kind, data)
		}
		_ = http.NewResponseController(w).Flush()
		if !disconnect {
			<-r.Context().Done()
		}
	})
	return strings.TrimPrefix(url, "http://"), requested
}

var (
	granted = wire.Event{
		Index: 7, Term: 2, At: "2026-11-30T10:00:00.123Z", Kind: "granted", Name: "jobs/a",
		Holder: "w1", Token: 7, Why: "the lease was free at index 7",
	}
	ledBy = wire.Event{Index: 12, At: "2026-11-30T10:00:01.000Z", Kind: "leader", Node: "n2", Why: "n2 won term 3"}
)

// watchUntil runs "leasehold watch" until it has printed the given number of lines, and then
// interrupts it as Ctrl-C would.
func watchUntil(t *testing.T, lines int, servers string, args ...string) (r result, out []string) {
	t.Helper()
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	deadline := time.AfterFunc(testTimeout, func() { cancel(nil) })
	defer deadline.Stop()
	var stdout, stderr output
	stop := writerFunc(func(b []byte) (int, error) {
		_, _ = stdout.Write(b)
		if strings.Count(stdout.String(), "\n") == lines {
			cancel(&supervise.SignalError{Signal: syscall.SIGINT})
		}
		return len(b), nil
	})
	code := Run(ctx, append([]string{"leasehold", "watch"}, args...), stop, &stderr, onlyServers(servers))
	r = result{code, stdout.String(), stderr.String()}
	return r, strings.Split(strings.TrimSuffix(r.stdout, "\n"), "\n")
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

// The text output has one line per event, in aligned columns. Ctrl-C ends the command with exit
// code 130.
func TestWatch_Table(t *testing.T) {
	server, requested := eventServer(t, false, granted, ledBy)
	r, lines := watchUntil(t, 2, server, "--prefix", "jobs/", "--since", "0")
	if r.code != exitSignal+2 || len(lines) != 2 {
		t.Fatalf("watch returned %+v, want exit code 130 and two lines", r)
	}
	for i, words := range [][]string{
		{"7", "granted", "jobs/a", "w1", "7", "the lease was free at index 7"},
		{"12", "leader", "node n2", "n2 won term 3"},
	} {
		at := 0
		for _, word := range words {
			next := strings.Index(lines[i][at:], word)
			if next < 0 {
				t.Errorf("%q lacks %q, or has it out of order", lines[i], word)
				break
			}
			at += next + len(word)
		}
	}
	if strings.Index(lines[0], "the lease") != strings.Index(lines[1], "n2 won") {
		t.Errorf("the columns are not aligned:\n%s", r.stdout)
	}
	if got := fmt.Sprint(*requested); got != "[/v1/events?prefix=jobs%2F&since=0]" {
		t.Errorf("the requests are %s, want one with prefix=jobs/ and since=0", got)
	}
}

// With --json, watch prints each event unchanged on its own line. When the stream ends, watch
// resumes at the next server, reports that on stderr, and repeats no event.
func TestWatch_JSON_ResumesAtAnotherServer(t *testing.T) {
	first, _ := eventServer(t, true, granted)
	second, requested := eventServer(t, false, granted, ledBy)
	r, lines := watchUntil(t, 2, first+","+second, "--json")
	var got []wire.Event
	for _, line := range lines {
		var ev wire.Event
		if err := json.Unmarshal([]byte(line), &ev); err != nil {
			t.Fatal(err)
		}
		got = append(got, ev)
	}
	if len(got) != 2 || got[0] != granted || got[1] != ledBy {
		t.Errorf("got the events %+v, want %+v and %+v", got, granted, ledBy)
	}
	if !strings.Contains(r.stderr, "now watching "+second+" ("+first+": the server ended the stream)") {
		t.Errorf("stderr is %q, want a note about the change of server", r.stderr)
	}
	if got := fmt.Sprint(*requested); got != "[/v1/events?since=7]" {
		t.Errorf("the second server got the requests %s, want one with since=7", got)
	}
}

// If the reader closes the pipe, as head does, watch exits successfully and silently. Any other
// write error is a failure.
func TestWatch_ClosedOutput(t *testing.T) {
	server, _ := eventServer(t, false, granted)
	for _, args := range [][]string{{}, {"--json"}} {
		var stderr output
		broken := writerFunc(func([]byte) (int, error) { return 0, fmt.Errorf("write: %w", syscall.EPIPE) })
		code := Run(t.Context(), append([]string{"leasehold", "watch"}, args...), broken, &stderr, onlyServers(server))
		if code != exitDone || stderr.String() != "" {
			t.Errorf("%v: with a closed pipe, got exit code %d and stderr %q, want 0 and no message", args, code, stderr.String())
		}
		full := writerFunc(func([]byte) (int, error) { return 0, io.ErrShortWrite })
		if code := Run(t.Context(), append([]string{"leasehold", "watch"}, args...), full, &stderr, onlyServers(server)); code != exitError {
			t.Errorf("%v: after a short write, got exit code %d, want 1", args, code)
		}
	}
}

// Watch exits with 1 if the requested events were compacted, with 2 for a usage error, and with 125
// if no server responds.
func TestWatch_Errors(t *testing.T) {
	t.Parallel()
	gone := fakeServer(t, func(w http.ResponseWriter, _ *http.Request) {
		respond(w, 410, wire.Problem{Code: "compacted", Detail: "list the leases", Index: 40})
	})
	run(t, gone, "watch", "--since", "3").expect(t, exitError, "", "compacted: list the leases")
	run(t, gone, "watch", "--since", "-3").expect(t, exitUsage, "", "must be a whole number")
	run(t, gone, "watch", "--since", "0x3").expect(t, exitUsage, "", "must be a whole number")
	run(t, gone, "watch", "jobs/a").expect(t, exitUsage, "", "unexpected arguments")
	run(t, unusedAddress(t), "watch", "--timeout", "50ms").expect(t, exitUnavailable, "", "unreachable")
}
