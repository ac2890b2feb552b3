package cli

import (
	"net/http"
	"testing"

	"leasehold/httpapi/wire"
)

// The command lists each use of a request ID with its state: granted, queued or ended. For an
// unknown ID, it explains that the request holds no lease.
func TestRun_Requests(t *testing.T) {
	t.Parallel()
	known := []wire.Request{
		{Name: "jobs/a", Holder: "h", State: "granted", Token: 7, Index: 7},
		{Name: "jobs/b", Holder: "h", State: "queued", Index: 9},
		{Name: "jobs/c", Holder: "h", State: "ended", Token: 3, How: "revoked", Reason: "stuck since noon", Index: 5},
	}
	server := fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/requests/r 1" {
			http.NotFound(w, r)
			return
		}
		respond(w, 200, known)
	})
	const table = "NAME    HOLDER  STATE    TOKEN  INDEX  REASON\n" +
		"jobs/a  h       granted  7      7      -\n" +
		"jobs/b  h       queued   -      9      -\n" +
		"jobs/c  h       revoked  3      5      stuck since noon\n"
	run(t, server, "requests", "r 1").expect(t, exitDone, table, "")
	run(t, server, "requests", "--json", "r 1").expect(t, exitDone, `{"name":"jobs/b","holder":"h","state":"queued","token":0,"index":9}`+"\n", "")
	known = []wire.Request{}
	run(t, server, "requests", "r 1").expect(t, exitDone, "unknown request: it holds no lease", "")
	if r := run(t, server, "requests", "r 1", "--json"); r.stdout != "" || r.code != exitDone {
		t.Errorf("JSON of an empty list is %q, code %d; want nothing", r.stdout, r.code)
	}
}
