package cli

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"leasehold/httpapi/wire"
)

// A list goes through all pages, with the prefix on each.
func TestRun_List_ReadsAllPages(t *testing.T) {
	t.Parallel()
	const leases = 2500
	server := handle(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/leases" {
			http.NotFound(w, r)
			return
		}
		q := r.URL.Query()
		if q.Get("prefix") != "j" || q.Get("limit") != "1000" {
			t.Errorf("query %q", r.URL.RawQuery)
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
		answer(w, 200, page)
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
	r.expect(t, exitDone, `"a\tb"`, "") // quoted, or it would upset the columns
}

// writes counts them, as system calls of a program whose output is a file or a terminal.
type writes int

func (w *writes) Write(p []byte) (int, error) {
	*w++
	return len(p), nil
}

// A page is written at once, and not cell by cell.
func TestRun_List_WritesAPageAtOnce(t *testing.T) {
	t.Parallel()
	page := wire.Leases{Leases: make([]wire.Lease, 1000)}
	for i := range page.Leases {
		page.Leases[i] = wire.Lease{Name: fmt.Sprint("j", i), State: "held", Token: 5}
	}
	server := handle(t, func(w http.ResponseWriter, _ *http.Request) { answer(w, 200, page) })
	for _, args := range [][]string{{"list"}, {"list", "--json"}} {
		var n writes
		code := Run(t.Context(), append([]string{"leasehold"}, args...), &n, t.Output(), onlyServers(server))
		if code != exitDone || n != 1 {
			t.Errorf("%v: exit code %d, %d writes", args, code, n)
		}
	}
}

// A server whose pages do not lead on cannot keep the list going for ever.
func TestRun_List_PageThatDoesNotLeadOn_IsAnError(t *testing.T) {
	t.Parallel()
	server := handle(t, func(w http.ResponseWriter, _ *http.Request) {
		answer(w, 200, wire.Leases{Leases: []wire.Lease{{Name: "a"}}, Next: "a"})
	})
	run(t, server, "list").expect(t, exitError, "a", "pagination does not advance")
}

// An empty list says so to people, and is empty for programs.
func TestRun_List_Empty_SaysSo(t *testing.T) {
	t.Parallel()
	server := handle(t, func(w http.ResponseWriter, _ *http.Request) { answer(w, 200, wire.Leases{Leases: []wire.Lease{}}) })
	run(t, server, "list").expect(t, exitDone, "no leases are held\n", "")
	if r := run(t, server, "list", "--json"); r.stdout != "" {
		t.Errorf("JSON of an empty list is %q, want nothing", r.stdout)
	}
}
