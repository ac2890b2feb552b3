package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// script is what a fake server does with one stream of events.
type script func(r *http.Request, w *io.PipeWriter)

// streams returns an endpoint that serves the nth request with the nth script, and repeats the last
// script. It appends the host and query of each request to requests.
func streams(requests *[]string, scripts ...script) func(*http.Request) (*http.Response, error) {
	n := 0
	return func(r *http.Request) (*http.Response, error) {
		if r.URL.Path == "/v1/status" { // a leader query is not a stream
			return refuse(r)
		}
		*requests = append(*requests, r.URL.Host+" "+r.URL.RawQuery)
		play := scripts[min(n, len(scripts)-1)]
		n++
		in, out := io.Pipe()
		// A real transport fails reads of the body when the context ends.
		stop := context.AfterFunc(r.Context(), func() { in.CloseWithError(context.Cause(r.Context())) })
		go func() {
			defer stop()
			play(r, out)
			out.CloseWithError(context.Cause(r.Context())) // io.EOF unless the request was cancelled
		}()
		header := http.Header{"Content-Type": {"text/event-stream"}}
		return &http.Response{StatusCode: 200, Header: header, Body: in}, nil
	}
}

// sends returns a script that writes the frames and ends the stream.
func sends(text ...string) script {
	return func(_ *http.Request, w *io.PipeWriter) { _, _ = io.WriteString(w, strings.Join(text, "")) }
}

// sendsThenHeartbeats writes the frames, and then a heartbeat every second until the client
// disconnects.
func sendsThenHeartbeats(text ...string) script {
	return func(r *http.Request, w *io.PipeWriter) {
		sends(text...)(r, w)
		for sleep(r.Context(), time.Second) {
			_, _ = io.WriteString(w, heartbeatFrame(0))
		}
	}
}

// sendsThenHangs writes the frames and then stays silent, like a paused server.
func sendsThenHangs(text ...string) script {
	return func(r *http.Request, w *io.PipeWriter) {
		sends(text...)(r, w)
		<-r.Context().Done()
	}
}

func heartbeatFrame(since uint64) string {
	return fmt.Sprintf("event: heartbeat\ndata: {\"index\":99,\"since\":%d,\"term\":1,\"leader\":{\"id\":\"n1\",\"address\":\"h:1\"},\"node\":\"n1\"}\n\n", since)
}

// eventFrame returns the frame of an event. more says that the same log entry has further events.
func eventFrame(index uint64, kind string, more bool) string {
	return fmt.Sprintf("id: %d\nevent: %s\ndata: {\"index\":%d,\"kind\":%q,\"more\":%v}\n\n", index, kind, index, kind, more)
}

// runWatch runs a watch until it has yielded n events or an error. It returns the events, the servers
// to which the watch has moved, and the error.
func runWatch(t *testing.T, net network, o WatchOptions, n int, servers ...string) (seen []string, moves []string, err error) {
	t.Helper()
	c := net.client(t, Config{Servers: servers, Timeout: 10 * time.Second})
	o.Moved = func(server string, why error) { moves = append(moves, fmt.Sprintf("%s: %v", host(server), why)) }
	for ev, e := range c.Watch(within(t, time.Hour), o) {
		if e != nil {
			return seen, moves, e
		}
		if seen = append(seen, fmt.Sprintf("%d %s", ev.Index, ev.Kind)); len(seen) == n {
			return seen, moves, nil
		}
	}
	t.Error("the watch ended without an error")
	return seen, moves, nil
}

// The first stream ends in the middle of a log entry. The watch resumes at the next server after the
// last complete entry, and yields every event exactly once. Without Since, a watch starts at the index
// of the first server's first heartbeat.
func TestAPI_Watch_ResumesWithoutGapOrRepeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests []string
		net := network{
			"a:1": streams(&requests, sends(heartbeatFrame(10), eventFrame(11, "granted", false), eventFrame(12, "released", true))),
			"b:2": streams(&requests, sendsThenHeartbeats(heartbeatFrame(11), eventFrame(10, "old", false), eventFrame(11, "granted", false),
				eventFrame(12, "released", true), eventFrame(12, "granted", false), eventFrame(15, "leader", false))),
		}
		seen, moves, err := runWatch(t, net, WatchOptions{Prefix: "x/"}, 4, "a:1", "b:2")
		if want := "[11 granted 12 released 12 granted 15 leader]"; fmt.Sprint(seen) != want || err != nil {
			t.Errorf("the watch yielded %v (error %v), want %s", seen, err, want)
		}
		if want := "[a:1 prefix=x%2F b:2 prefix=x%2F&since=11]"; fmt.Sprint(requests) != want {
			t.Errorf("the requests were %v, want %s", requests, want)
		}
		if len(moves) != 1 || !strings.HasPrefix(moves[0], "b:2: unreachable: a:1: ") {
			t.Errorf("the watch moved to %v, want one move from a:1 to b:2", moves)
		}
	})
}

// A heartbeat advances the position from which a watch resumes, even if no event matches the filter.
// The watch uses the heartbeat's field since, not the server's latest index.
func TestAPI_Watch_ResumesFromHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests []string
		net := network{"a:1": streams(&requests, sends(heartbeatFrame(10), heartbeatFrame(40)), sendsThenHeartbeats(heartbeatFrame(40), eventFrame(41, "x", false)))}
		seen, _, err := runWatch(t, net, WatchOptions{Since: new(uint64(7))}, 1, "a:1")
		if err != nil || fmt.Sprint(seen, requests) != "[41 x] [a:1 since=7 a:1 since=40]" {
			t.Errorf("the watch yielded %v with the requests %v (error %v), want event 41 after resuming from 40", seen, requests, err)
		}
	})
}

// A watch with Until ends when an event or a heartbeat reaches that index, or immediately if Since has
// already reached it. The watch never ends in the middle of a log entry.
func TestAPI_Watch_EndsAtUntil(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, tt := range []struct {
			since, until uint64
			want         string
		}{
			{10, 12, "[11 granted 12 released 12 granted]"},
			{10, 13, "[11 granted 12 released 12 granted]"},
			{10, 15, "[11 granted 12 released 12 granted]"},
			{10, 11, "[11 granted]"},
			{10, 10, "[]"},
			{10, 9, "[]"},
		} {
			var requests, seen []string
			net := network{"a:1": streams(&requests, sendsThenHeartbeats(heartbeatFrame(10), eventFrame(11, "granted", false),
				eventFrame(12, "released", true), eventFrame(12, "granted", false), heartbeatFrame(13), eventFrame(16, "renewed", false), eventFrame(17, "renewed", false)))}
			c := net.client(t, Config{Servers: []string{"a:1"}})
			for ev, err := range c.Watch(t.Context(), WatchOptions{Since: &tt.since, Until: &tt.until}) {
				if err != nil {
					t.Fatal(err)
				}
				seen = append(seen, fmt.Sprintf("%d %s", ev.Index, ev.Kind))
			}
			if fmt.Sprint(seen) != tt.want || len(requests) > 1 {
				t.Errorf("until %d: the watch yielded %v with the requests %v, want %s and at most one request", tt.until, seen, requests, tt.want)
			}
		}
	})
}

// A watch leaves a silent server after 3 s, and skips a server that refuses connections immediately.
func TestAPI_Watch_LeavesASilentServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests []string
		net := network{
			"a:1": streams(&requests, sendsThenHangs(heartbeatFrame(10))),
			"b:2": refuse,
			"c:3": hang,
			"d:4": streams(&requests, sendsThenHeartbeats(heartbeatFrame(10), eventFrame(11, "x", false))),
		}
		began := time.Now()
		seen, moves, err := runWatch(t, net, WatchOptions{}, 1, "a:1", "b:2", "c:3", "d:4")
		if err != nil || len(seen) != 1 || time.Since(began) != 2*heartbeatTimeout {
			t.Errorf("the watch yielded %v after %v (error %v), want one event after %v", seen, time.Since(began), err, 2*heartbeatTimeout)
		}
		if want := "[d:4: unreachable: a:1: no heartbeat for 3s]"; fmt.Sprint(moves) != want {
			t.Errorf("the watch moved to %v, want %s", moves, want)
		}
	})
}

// Time that the caller spends in the body of its loop does not count as silence of the server.
func TestAPI_Watch_SlowCallerKeepsItsStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests []string
		net := network{"a:1": streams(&requests, sendsThenHeartbeats(heartbeatFrame(10), eventFrame(11, "x", false), eventFrame(12, "x", false), eventFrame(13, "x", false)))}
		c := net.client(t, Config{Servers: []string{"a:1"}})
		n := 0
		for _, err := range c.Watch(t.Context(), WatchOptions{}) {
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(3 * heartbeatTimeout)
			if n++; n == 3 {
				break
			}
		}
		if len(requests) != 1 {
			t.Errorf("the requests were %v, want only one", requests)
		}
	})
}

// A server that has known no leader for a while may be partitioned from the others, so the watch moves
// to another server.
func TestAPI_Watch_LeavesALeaderlessServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests []string
		alone := strings.Replace(heartbeatFrame(10), `{"id":"n1","address":"h:1"}`, "null", 1)
		net := network{
			"a:1": streams(&requests, func(r *http.Request, w *io.PipeWriter) {
				for again := true; again; again = sleep(r.Context(), time.Second) {
					_, _ = io.WriteString(w, alone)
				}
			}),
			"b:2": streams(&requests, sendsThenHeartbeats(heartbeatFrame(10), eventFrame(11, "x", false))),
		}
		began := time.Now()
		seen, _, err := runWatch(t, net, WatchOptions{}, 1, "a:1", "b:2")
		if err != nil || len(seen) != 1 || time.Since(began) != leaderTimeout {
			t.Errorf("the watch yielded %v after %v (error %v), want one event after %v", seen, time.Since(began), err, leaderTimeout)
		}
	})
}

// If one server has compacted the events, another server may still have them. The watch fails with
// ErrCompacted and the server's index only if no reachable server has the events.
func TestAPI_Watch_FailsOnlyIfAllServersHaveCompacted(t *testing.T) {
	gone := `{"status":410,"code":"compacted","detail":"why","index":500}`
	for _, elsewhere := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			var requests []string
			net := network{
				"a:1": streams(&requests, sends(heartbeatFrame(10), eventFrame(11, "x", false), "event: compacted\ndata: "+gone+"\n\n")),
				"b:2": respond(410, gone),
				"c:3": refuse,
			}
			if elsewhere {
				net["c:3"] = streams(&requests, sendsThenHeartbeats(heartbeatFrame(11), eventFrame(12, "x", false)))
			}
			seen, _, err := runWatch(t, net, WatchOptions{}, 2, "a:1", "b:2", "c:3")
			if elsewhere {
				if err != nil || fmt.Sprint(seen) != "[11 x 12 x]" {
					t.Errorf("the watch yielded %v (error %v), want the events 11 and 12", seen, err)
				}
				return
			}
			var e *Error
			if !errors.Is(err, ErrCompacted) || !errors.As(err, &e) || e.Index != 500 || e.Code != "compacted" || len(seen) != 1 {
				t.Errorf("the watch yielded %v and %v, want one event and ErrCompacted at index 500", seen, err)
			}
		})
	}
}

// If no server is available, a watch fails at the timeout like any other call, and the error gives the
// reason. A definite refusal or a cancelled context ends the watch immediately.
func TestAPI_Watch_EndsOnTimeoutRefusalOrCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		_, _, err := runWatch(t, network{"a:1": refuse, "b:2": respond(503, `{"code":"no_quorum"}`)}, WatchOptions{}, 1, "a:1", "b:2")
		if took := time.Since(began); !errors.Is(err, ErrUnavailable) || took < 10*time.Second || took > 11*time.Second {
			t.Errorf("the watch ended after %v with %v, want ErrUnavailable after 10s", took, err)
		}
		_, _, err = runWatch(t, network{"a:1": refuse}, WatchOptions{}, 1, "a:1")
		if !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), "a:1: connection refused") {
			t.Errorf("without a server, the watch ended with %v; want ErrUnavailable with the reason", err)
		}
		began = time.Now()
		for body, want := range map[string]string{
			`{"code":"invalid_argument","detail":"prefix is bad"}`: "invalid_argument: prefix is bad",
			`<html>`: "unexpected: a:1: responded with 400 Bad Request: <html>",
		} {
			if _, _, err = runWatch(t, network{"a:1": respond(400, body)}, WatchOptions{}, 1, "a:1"); err.Error() != want {
				t.Errorf("got %v, want %s", err, want)
			}
		}
		if _, _, err = runWatch(t, network{"a:1": respond(200, "{}")}, WatchOptions{}, 1, "a:1"); !strings.Contains(err.Error(), "the content type is not text/event-stream") {
			t.Errorf("after a JSON response, the watch ended with %v; want an error about the content type", err)
		}
		if took := time.Since(began); took != 0 {
			t.Errorf("the definite refusals took %v, want no retries", took)
		}

		var requests []string
		for _, server := range []func(*http.Request) (*http.Response, error){hang, refuse, streams(&requests, sendsThenHeartbeats(heartbeatFrame(10)))} {
			ctx, cancel := context.WithCancelCause(t.Context())
			cause := errors.New("enough")
			time.AfterFunc(1500*time.Millisecond, func() { cancel(cause) })
			began := time.Now()
			c := network{"a:1": server}.client(t, Config{Servers: []string{"a:1"}})
			for _, err = range c.Watch(ctx, WatchOptions{}) {
			}
			if took := time.Since(began); !errors.Is(err, cause) || took != 1500*time.Millisecond {
				t.Errorf("the cancelled watch ended with %v after %v, want the cause after 1.5s", err, took)
			}
		}
	})
}

// A malformed stream ends the watch with the code "unexpected", and the watch yields none of its
// events.
func TestAPI_Watch_RejectsAMalformedStream(t *testing.T) {
	for _, text := range []string{
		eventFrame(11, "x", false), // before the first heartbeat
		"event: heartbeat\ndata: nonsense\n\n",
		heartbeatFrame(10) + "id: 11\nevent: x\ndata: [\n\n",
		heartbeatFrame(10) + eventFrame(11, "x", true) + eventFrame(12, "x", false),
	} {
		synctest.Test(t, func(t *testing.T) {
			var requests []string
			seen, _, err := runWatch(t, network{"a:1": streams(&requests, sends(text))}, WatchOptions{}, 1, "a:1")
			var e *Error
			if !errors.As(err, &e) || e.Code != codeUnexpected || len(seen) != 0 {
				t.Errorf("stream %q: the watch yielded %v and %v, want no events and the code unexpected", text, seen, err)
			}
		})
	}
}

// The reader accepts the syntax of server-sent events, including comments, CRLF and data on several
// lines. It rejects a truncated frame and an overlong line.
func TestFrameReader_ParsesServerSentEvents(t *testing.T) {
	f := newFrameReader(strings.NewReader(": comment\n\n\n\nid:1\r\nevent: a\r\nretry: 5\r\ndata: x\r\ndata:y\r\n\r\ndata: cut"))
	var got []string
	for {
		next, err := f.next()
		if err != nil {
			got = append(got, err.Error())
			break
		}
		got = append(got, fmt.Sprintf("%s/%s/%s", next.id, next.event, next.data))
	}
	if want := "[// 1/a/x\ny unexpected EOF]"; fmt.Sprint(got) != want {
		t.Errorf("got %q, want %q", fmt.Sprint(got), want)
	}
	if _, err := newFrameReader(strings.NewReader("data: " + strings.Repeat("x", maxFrameLine))).next(); err == nil || errors.Is(err, io.EOF) {
		t.Errorf("an overlong line returned %v, want an error other than EOF", err)
	}
}

// If an unrelated service has taken over the address of one server, a watch continues at the next
// server. It fails only if all addresses lead to such services.
func TestAPI_Watch_SkipsAnUnrelatedService(t *testing.T) {
	for _, status := range []int{200, 401, 404, 500} {
		synctest.Test(t, func(t *testing.T) {
			var requests []string
			other := respond(status, "<html>another service</html>")
			n := network{"a:1": other, "b:2": streams(&requests, sendsThenHeartbeats(heartbeatFrame(10), eventFrame(11, "granted", false))), "c:3": other}
			if seen, _, err := runWatch(t, n, WatchOptions{}, 1, "a:1", "b:2"); err != nil || len(seen) != 1 {
				t.Errorf("status %d: the watch yielded %v with the requests %v (error %v), want one event", status, seen, requests, err)
			}
			begun := time.Now()
			if _, _, err := runWatch(t, n, WatchOptions{}, 1, "a:1", "c:3"); err == nil || time.Since(begun) != 0 {
				t.Errorf("status %d: with only unrelated services, the watch ended with %v after %v; want an immediate error", status, err, time.Since(begun))
			}
		})
	}
}

func TestClient_Observe_SkipsAnUnrelatedService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		var requests []string
		events := streams(&requests, sendsThenHeartbeats(heartbeatFrame(10)))
		c := clientOf(t, map[string]endpoint{"a:1": respond(404, "<html>"), "b:2": func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/events" {
				return events(r)
			}
			return g.RoundTrip(r)
		}}, "a:1", "b:2")
		defer c.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for _, err := range c.Observe(ctx, "x") {
			if err != nil && ctx.Err() == nil {
				t.Errorf("Observe yielded the error %v", err)
			}
		}
	})
}

// Server a has compacted the first events, so the watch reads them from server b. When that stream
// ends, the watch can continue at server a.
func TestAPI_Watch_CompactedAtOneServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests []string
		since, calls := uint64(5), 0
		later := streams(&requests, sendsThenHeartbeats(heartbeatFrame(11), eventFrame(12, "y", false)))
		a := func(r *http.Request) (*http.Response, error) {
			if calls++; calls == 1 {
				return respond(410, `{"code":"compacted","status":410,"index":9}`)(r)
			}
			return later(r)
		}
		b := streams(&requests, sends(heartbeatFrame(5), eventFrame(11, "x", false)))
		if seen, _, err := runWatch(t, network{"a:1": a, "b:2": b}, WatchOptions{Since: &since}, 2, "a:1", "b:2"); err != nil {
			t.Errorf("the watch yielded %v and the error %v, want two events", seen, err)
		}
	})
}

// heartbeatFrameOf returns a heartbeat from a node of the given cluster.
func heartbeatFrameOf(cluster string, since uint64) string {
	return fmt.Sprintf(":\rid: %d\nevent: heartbeat\ndata: {\"index\":%d,\"since\":%d,\"term\":1,\"leader\":{\"id\":\"n1\",\"address\":\"h:1\"},\"node\":\"n1\",\"cluster_id\":%q}\n\n", since, since, since, cluster)
}

// Indexes start again in a recreated cluster. A watch without Since continues in the new cluster. A
// watch with Since fails with ErrCompacted, because its index refers to the old cluster.
func TestAPI_Watch_RecreatedCluster_ContinuesOnlyWithoutSince(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests []string
		node := func() endpoint {
			return streams(&requests, sends(heartbeatFrameOf("c1", 500), eventFrame(501, "x", false)), sendsThenHeartbeats(heartbeatFrameOf("c2", 0), eventFrame(3, "y", false)))
		}
		n := network{"a:1": node()}
		seen, moves, err := runWatch(t, n, WatchOptions{}, 2, "a:1")
		if !slices.Equal(seen, []string{"501 x", "3 y"}) || err != nil {
			t.Errorf("the watch yielded %v with the moves %v and the requests %v (error %v), want the events 501 and 3", seen, moves, requests, err)
		}
		since := uint64(500)
		if seen, _, err := runWatch(t, network{"a:1": node()}, WatchOptions{Since: &since}, 2, "a:1"); !errors.Is(err, ErrCompacted) {
			t.Errorf("the watch with Since yielded %v and %v, want ErrCompacted", seen, err)
		}
	})
}

func TestClient_Observe_RecreatedCluster_ReadsTheLeaseAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running atomic.Pointer[grants] // the current cluster
		running.Store(grantsOf("c1"))
		c := clientOf(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
			g := running.Load()
			if r.URL.Path != "/v1/events" {
				return inCluster(g.cluster, g.RoundTrip)(r)
			}
			var requests []string
			return inCluster(g.cluster, streams(&requests, func(r *http.Request, w *io.PipeWriter) {
				for running.Load() == g && sleep(r.Context(), time.Second) {
					_, _ = io.WriteString(w, heartbeatFrameOf(g.cluster, 500))
				}
			}))(r)
		}}, "a:1")
		defer c.Close()
		if _, err := c.Acquire(t.Context(), "x", AcquireOptions{TTL: time.Hour}); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(10*time.Second, func() { running.Store(grantsOf("c2")) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var seen []string
		for h, err := range c.Observe(ctx, "x") {
			if err == nil {
				seen = append(seen, h.Holder)
			}
		}
		if !slices.Equal(seen, []string{"h", ""}) {
			t.Errorf("Observe yielded %q, want the holder and then a free lease", seen)
		}
	})
}

func grantsOf(cluster string) *grants {
	g := newGrants()
	g.cluster = cluster
	return g
}
