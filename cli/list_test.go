package cli

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"leasehold/httpapi/wire"
)

// List requests every page, and sends the prefix with each request.
func TestRun_List_ReadsAllPages(t *testing.T) {
	t.Parallel()
	const leases = 2500
	server := fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/leases" {
			http.NotFound(w, r)
			return
		}
		q := r.URL.Query()
		if q.Get("prefix") != "j" || q.Get("limit") != "1000" {
			t.Errorf("the query is %q, want prefix=j and limit=1000", r.URL.RawQuery)
		}
		var from int
		if after := q.Get("after"); after != "" {
			fmt.Sscanf(after, "j%d", &from)
			from++
		}
		page := wire.Leases{Leases: []wire.Lease{}}
		for i := from; i < min(from+1000, leases); i++ {
			page.Leases = append(page.Leases, wire.Lease{Name: fmt.Sprintf("j%04d", i), State: "held", Token: 5, Value: "a\tb"})
		}
		if from+1000 < leases {
			page.Next = fmt.Sprintf("j%04d", from+999)
		}
		respond(w, 200, page)
	})
	r := run(t, server, "list", "--prefix", "j", "--json")
	r.expect(t, exitDone, "", "")
	if lines := strings.Split(strings.TrimSpace(r.stdout), "\n"); len(lines) != leases || !strings.Contains(lines[2499], `"j2499"`) {
		t.Errorf("%d lines, want %d", len(lines), leases)
	}
	r = run(t, server, "list", "--prefix", "j")
	if n := strings.Count(r.stdout, "\n"); n != leases+1 {
		t.Errorf("%d lines of text, want %d and a heading", n, leases)
	}
	r.expect(t, exitDone, `"a\tb"`, "") // an unquoted tab would break the columns
}

// writeCounter counts the calls of Write. Each call would be a system call if the output were a
// file or a terminal.
type writeCounter int

func (w *writeCounter) Write(p []byte) (int, error) {
	*w++
	return len(p), nil
}

func TestRun_List_PrintsAPageWithOneWrite(t *testing.T) {
	t.Parallel()
	page := wire.Leases{Leases: make([]wire.Lease, 1000)}
	for i := range page.Leases {
		page.Leases[i] = wire.Lease{Name: fmt.Sprint("j", i), State: "held", Token: 5}
	}
	server := fakeServer(t, func(w http.ResponseWriter, _ *http.Request) { respond(w, 200, page) })
	for _, args := range [][]string{{"list"}, {"list", "--json"}} {
		var n writeCounter
		code := Run(t.Context(), append([]string{"leasehold"}, args...), &n, t.Output(), onlyServers(server))
		if code != exitDone || n != 1 {
			t.Errorf("%v: got exit code %d and %d writes, want 0 and 1", args, code, n)
		}
	}
}

// A server that always returns the same cursor must not make list loop forever.
func TestRun_List_RepeatedPage_IsAnError(t *testing.T) {
	t.Parallel()
	server := fakeServer(t, func(w http.ResponseWriter, _ *http.Request) {
		respond(w, 200, wire.Leases{Leases: []wire.Lease{{Name: "a"}}, Next: "a"})
	})
	run(t, server, "list").expect(t, exitError, "a", "pagination does not advance")
}

// For an empty list, the text output is a message, and the JSON output is empty.
func TestRun_List_Empty_SaysSo(t *testing.T) {
	t.Parallel()
	server := fakeServer(t, func(w http.ResponseWriter, _ *http.Request) { respond(w, 200, wire.Leases{Leases: []wire.Lease{}}) })
	run(t, server, "list").expect(t, exitDone, "no leases are held\n", "")
	if r := run(t, server, "list", "--json"); r.stdout != "" {
		t.Errorf("JSON of an empty list is %q, want nothing", r.stdout)
	}
}
