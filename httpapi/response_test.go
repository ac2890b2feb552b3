package httpapi

import (
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"time"

	"leasehold/cluster"
	"leasehold/fsm"
	"leasehold/httpapi/wire/decode"
	"leasehold/internal/strictjson"
	"leasehold/lease"
)

// checkResponse compares a whole response body byte for byte, because clients in other languages
// depend on the JSON and not on our Go types.
func checkResponse(t *testing.T, s *Server, method, target, body, want string, index string) {
	t.Helper()
	w := do(t, s, method, target, body)
	if got := w.Body.String(); w.Code != 200 || got != want+"\n" {
		t.Errorf("%s %s: got %d\n%s, want\n%s", method, target, w.Code, got, want)
	}
	if got := w.Header().Get("Content-Type"); got != "application/json" {
		t.Errorf("Content-Type is %q, want application/json", got)
	}
	checkNodeHeaders(t, w.Header())
	if got := w.Header().Get("X-Leasehold-Index"); got != index {
		t.Errorf("%s %s: X-Leasehold-Index is %s, want %s", method, target, got, index)
	}
}

const fakeLeaseJSON = `{"name":"jobs/a","state":"held","holder":"h","token":12,"ttl_ms":10000,"remaining_ms":1,"value":"v",` +
	`"request_id":"r1","granted_at":"2023-11-14T22:13:20.123Z","renewed_at":"2023-11-14T22:13:21.000Z","renewals":1,"waiters":0,` +
	`"last":{"token":9,"holder":"g","how":"expired","index":11,"why":"g did not renew it within its TTL; it expired at index 11"`

// Commands reach the backend unchanged. The responses contain the backend's result and the index of
// the entry.
func TestServer_Writes(t *testing.T) {
	b := newFake()
	s := newServer(t, b)
	const granted = `{"name":"jobs/a","holder":"h","token":12,"ttl_ms":10000,"remaining_ms":4500,"value":"v",` +
		`"request_id":"r1","replayed":false,"cluster_id":"c1","term":3,"index":20,"generation":12}`

	checkResponse(t, s, "POST", "/v1/acquire", `{"name":"jobs/a","holder":"h","ttl_ms":10000,"request_id":"r1","value":"v","reclaim":true,"reclaim_token":9}`, granted, "20")
	checkResponse(t, s, "POST", "/v1/acquire?via=n2&request_id=r1", `{"name":"jobs/a","holder":"h","ttl_ms":10000,"request_id":"r1"}`, granted, "20")
	checkResponse(t, s, "POST", "/v1/renew", `{"name":"jobs/a","holder":"h","token":12}`, granted, "20")
	b.outcome.Result.Lease, b.outcome.Result.Ended = nil, &lease.Ended{Index: 20}
	checkResponse(t, s, "POST", "/v1/release", `{"name":"jobs/a","holder":"h","token":12}`, `{"name":"jobs/a","token":12,"index":20,"already":false}`, "20")
	// A repeated release names the entry of the first one.
	b.outcome.Result.Ended, b.outcome.Result.Already = &lease.Ended{Index: 18}, true
	checkResponse(t, s, "POST", "/v1/release", `{"name":"jobs/a","holder":"h","token":12}`, `{"name":"jobs/a","token":12,"index":18,"already":true}`, "20")

	want := []any{
		lease.Acquire{Name: "jobs/a", Holder: "h", TTL: 10 * time.Second, RequestID: "r1", Value: "v", Reclaim: true, ReclaimToken: 9},
		lease.Acquire{Name: "jobs/a", Holder: "h", TTL: 10 * time.Second, RequestID: "r1"},
		lease.Renew{Name: "jobs/a", Holder: "h", Token: 12},
		lease.Release{Name: "jobs/a", Holder: "h", Token: 12},
		lease.Release{Name: "jobs/a", Holder: "h", Token: 12},
	}
	if !reflect.DeepEqual(b.calls, want) {
		t.Errorf("the backend received\n%+v, want\n%+v", b.calls, want)
	}
}

// A renewal distinguishes an empty value from a missing one, and JSON escapes in its strings are
// decoded.
func TestServer_RenewOptions(t *testing.T) {
	b := newFake()
	do(t, newServer(t, b), "POST", "/v1/renew",
		` { "token" : 18446744073709551615 , "value" : "" , "holder" : "\u00e9\ud83d\ude00" , "name":"jobs\/a","ttl_ms":100 } `)
	want := lease.Renew{Name: "jobs/a", Holder: "é😀", Token: 1<<64 - 1, TTL: 100 * time.Millisecond, Value: new("")}
	if len(b.calls) != 1 || !reflect.DeepEqual(b.calls[0], want) {
		t.Errorf("the backend received %+v, want %+v", b.calls, want)
	}
}

// The server generates a unique request ID for an acquire that has none. The ID may also be given
// in the query.
func TestServer_RequestID(t *testing.T) {
	b := newFake()
	s := newServer(t, b)
	for _, target := range []string{"/v1/acquire", "/v1/acquire", "/v1/acquire?request_id=mine"} {
		do(t, s, "POST", target, acquireBody)
	}
	var ids []string
	for _, c := range b.calls {
		id := c.(lease.Acquire).RequestID
		if err := lease.CheckRequestID(id); err != nil {
			t.Error(err)
		}
		ids = append(ids, id)
	}
	if len(ids) != 3 || ids[0] == ids[1] || !strings.HasPrefix(ids[0], "r-") || ids[2] != "mine" {
		t.Errorf("the request IDs are %q, want two distinct generated IDs and then mine", ids)
	}
}

// A read passes its query to the backend, and its response says which state it was served from.
func TestServer_Reads(t *testing.T) {
	b := newFake()
	s := newServer(t, b)
	const place = `,"cluster_id":"c1","term":3,"index":30`
	checkResponse(t, s, "GET", "/v1/leases/jobs/a", "", fakeLeaseJSON+`}`+place+`}`, "30")
	checkResponse(t, s, "GET", "/v1/leases/jobs/a?consistency=linearizable&via=n2", "", fakeLeaseJSON+`}`+place+`}`, "30")

	b.view.Remaining, b.read.LastContact = -1, 12*time.Millisecond
	noRemaining := strings.Replace(fakeLeaseJSON, `"remaining_ms":1,`, "", 1)
	checkResponse(t, s, "GET", "/v1/leases/jobs/a?consistency=stale", "", noRemaining+`}`+place+
		`,"stale":true,"applied_index":30,"leader":{"id":"n1","address":"h1:1"},"last_contact_ms":12}`, "30")

	b.view.Lease, b.view.Last, b.read.Leader, b.read.LastContact = nil, nil, cluster.Peer{}, -1
	checkResponse(t, s, "GET", "/v1/leases/jobs/a", "", `{"name":"jobs/a","state":"free","renewals":0,"waiters":0`+place+`}`, "30")

	checkResponse(t, s, "GET", "/v1/leases", "", `{"leases":[],"next":"","index":30}`, "30")
	b.page = cluster.LeasePage{Leases: []cluster.LeaseView{{Name: "jobs/a", Lease: fakeLease, Remaining: -1}}, Next: "jobs/a"}
	checkResponse(t, s, "GET", "/v1/leases?prefix=jobs/&after=jobs%2FA&limit=1000&consistency=stale", "",
		`{"leases":[`+noRemaining[:strings.Index(noRemaining, `,"last"`)]+`}],"next":"jobs/a","index":30,`+
			`"stale":true,"applied_index":30,"leader":null,"last_contact_ms":null}`, "30")

	checkResponse(t, s, "GET", "/v1/requests/r1", "", `[]`, "30")
	b.views = []cluster.RequestView{{Name: "jobs/a", Holder: "h", Grant: fakeGrant}, {Name: "jobs/a", Holder: "g", Ended: fakeEnded}}
	checkResponse(t, s, "GET", "/v1/requests/%2e%2e?consistency=stale", "",
		`[{"name":"jobs/a","holder":"h","state":"granted","token":12,"index":12},`+
			`{"name":"jobs/a","holder":"g","state":"ended","token":9,"how":"expired","index":11}]`, "30")

	want := []any{
		[]any{"lease", "jobs/a", cluster.Linearizable},
		[]any{"lease", "jobs/a", cluster.Linearizable},
		[]any{"lease", "jobs/a", cluster.Stale},
		[]any{"lease", "jobs/a", cluster.Linearizable},
		[]any{"leases", cluster.LeaseQuery{Limit: 100}, cluster.Linearizable},
		[]any{"leases", cluster.LeaseQuery{Prefix: "jobs/", After: "jobs/A", Limit: 1000}, cluster.Stale},
		[]any{"requests", cluster.RequestQuery{ID: "r1"}, cluster.Linearizable},
		[]any{"requests", cluster.RequestQuery{ID: ".."}, cluster.Stale},
	}
	if !reflect.DeepEqual(b.calls, want) {
		t.Errorf("the backend received\n%v, want\n%v", b.calls, want)
	}
}

// The routes about the node itself return the backend's status, and report the applied index in
// X-Leasehold-Index.
func TestServer_NodeCalls(t *testing.T) {
	b := newFake()
	s := newServer(t, b)
	checkResponse(t, s, "GET", "/livez", "", `{"live":true}`, "40")
	checkResponse(t, s, "GET", "/readyz", "", `{"ready":true}`, "40")
	checkResponse(t, s, "GET", "/v1/status", "", `{"id":"n1","address":"h1:1","role":"follower","term":4,"leader":null,"cluster_id":"",`+
		`"last_index":0,"commit_index":0,"applied_index":40,"snapshot_index":0,"state_hash":"0000000000000abc","last_contact_ms":null,`+
		`"peers":[{"id":"n2","address":"h2:2","reachable":false,"last_heard_ms":null}],"leases":0,"waiters":0,"registers":0,"version":"v0","uptime_ms":0,"lab":false,"control":false,"heartbeat_timeout_ms":0}`, "40")
	checkResponse(t, s, "GET", "/v1/cluster", "", `{"cluster_id":"","leader":null,"voters":0,"majority":0,"members":[]}`, "40")
	n1 := cluster.Member{ID: "n1", Address: "h1:1", Suffrage: "voter"}
	n2 := cluster.Member{ID: "n2", Address: "h2:1", Suffrage: "nonvoter"}
	b.members = cluster.Members{ClusterID: "c1", Voters: 1, Majority: 1, Members: []cluster.MemberStatus{
		{Member: n1, Reachable: true}, {Member: n2, LastHeard: -1, Behind: -1, Waiting: "does not answer"},
	}}
	checkResponse(t, s, "GET", "/v1/cluster", "", `{"cluster_id":"c1","leader":null,"voters":1,"majority":1,"members":[`+
		`{"id":"n1","address":"h1:1","suffrage":"voter","reachable":true,"last_heard_ms":0,"behind":0},`+
		`{"id":"n2","address":"h2:1","suffrage":"nonvoter","reachable":false,"waiting":"does not answer"}]}`, "40")
	if w := do(t, s, "GET", "/version", ""); !strings.Contains(w.Body.String(), `"version":"v0","go":"go1`) {
		t.Errorf("/version returned %s, want the versions of leasehold and Go", w.Body)
	}
}

// GET /v1/log shows each kind of entry with its own fields.
func TestServer_Log(t *testing.T) {
	b := newFake()
	s := newServer(t, b)
	checkResponse(t, s, "GET", "/v1/log", "", `{"first":0,"last":0,"entries":[]}`, "40")
	b.log = cluster.LogPage{First: 1, Last: 9, Entries: []cluster.LogEntry{
		{Index: 1, Term: 1, Kind: "configuration", Members: []cluster.Member{{ID: "n1", Address: "h1:1", Suffrage: "voter"}}},
		{Index: 2, Term: 1, Kind: "noop", At: 1000},
		{Index: 3, Term: 1, Command: lease.Lead{Node: "n1", Address: "h1:1", ClusterID: "c1"}},
		{Index: 4, Term: 1, Command: lease.Acquire{Name: "a", Holder: "h", RequestID: "r", TTL: time.Second, Value: "v", Reclaim: true}},
		{Index: 5, Term: 1, Command: lease.Renew{Name: "a", Holder: "h", Token: 4, Value: new("")}},
		{Index: 6, Term: 1, Command: lease.Release{Name: "a", Holder: "h", Token: 4}},
		{Index: 7, Term: 2, Command: lease.Expire{Name: "a", Token: 4, Renewal: 5, Term: 1}},
		{Index: 8, Term: 2, Command: lease.Acquire{Name: "a", Holder: "h", RequestID: "r", TTL: time.Second, Wait: 2 * time.Second, LockDelay: 3 * time.Second}},
		{Index: 9, Term: 2, Command: lease.Abandon{Name: "a", Holder: "h", RequestID: "r", Place: 8, Reason: lease.WaitOver}},
		{Index: 10, Term: 2, Command: lease.Revoke{Name: "a", Token: 8, Reason: "stuck"}},
		{Index: 11, Term: 2, Command: lease.Reopen{Name: "a", Token: 8}},
		{Index: 12, Term: 2, Command: lease.Write{Register: "c", Value: "0", Token: 8, Lease: "a"}},
		{Index: 13, Term: 2, Command: lease.Write{Register: "c"}},
	}}
	for i, e := range b.log.Entries {
		if e.Command != nil {
			b.log.Entries[i].Kind = fsm.KindName(fsm.EncodeCommand(e.Command))
		}
	}
	checkResponse(t, s, "GET", "/v1/log?from=18446744073709551615&limit=1", "", `{"first":1,"last":9,"entries":[`+strings.Join([]string{
		`{"index":1,"term":1,"at":"","kind":"configuration","members":[{"id":"n1","address":"h1:1","suffrage":"voter"}]}`,
		`{"index":2,"term":1,"at":"1970-01-01T00:00:01.000Z","kind":"noop"}`,
		`{"index":3,"term":1,"at":"","kind":"lead","node":{"id":"n1","address":"h1:1"},"cluster_id":"c1"}`,
		`{"index":4,"term":1,"at":"","kind":"acquire","name":"a","holder":"h","request_id":"r","ttl_ms":1000,"value":"v","reclaim":true}`,
		`{"index":5,"term":1,"at":"","kind":"renew","name":"a","holder":"h","token":4,"value":""}`,
		`{"index":6,"term":1,"at":"","kind":"release","name":"a","holder":"h","token":4}`,
		`{"index":7,"term":2,"at":"","kind":"expire","name":"a","token":4,"renewal":5,"of_term":1}`,
		`{"index":8,"term":2,"at":"","kind":"acquire","name":"a","holder":"h","request_id":"r","ttl_ms":1000,"wait_ms":2000,"lock_delay_ms":3000}`,
		`{"index":9,"term":2,"at":"","kind":"abandon","name":"a","holder":"h","request_id":"r","place":8,"reason":"its wait was over"}`,
		`{"index":10,"term":2,"at":"","kind":"revoke","name":"a","token":8,"reason":"stuck"}`,
		`{"index":11,"term":2,"at":"","kind":"reopen","name":"a","token":8}`,
		`{"index":12,"term":2,"at":"","kind":"write","token":8,"value":"0","register":"c","lease":"a"}`,
		`{"index":13,"term":2,"at":"","kind":"write","value":"","register":"c"}`,
	}, ",")+`]}`, "40")
	want := []any{[]any{"log", uint64(0), logStep}, []any{"log", uint64(1<<64 - 1), 1}}
	if !reflect.DeepEqual(b.calls, want) {
		t.Errorf("the backend received %v, want %v", b.calls, want)
	}
}

// GET / lists every route.
func TestServer_Welcome(t *testing.T) {
	s := newServer(t, newFake())
	w := do(t, s, "GET", "/", "")
	if w.Code != 200 || w.Header().Get("Content-Type") != "text/plain; charset=utf-8" {
		t.Fatalf("got %d %v, want 200 with plain text", w.Code, w.Header())
	}
	checkNodeHeaders(t, w.Header())
	for _, rt := range s.routes {
		if path, _, _ := strings.Cut(rt.pattern, "..."); !strings.Contains(w.Body.String(), strings.TrimSuffix(path, "{$}")) {
			t.Errorf("%s is not mentioned", rt.pattern)
		}
	}
}

func TestServer_Welcome_NamesTheHostOfTheRequestIfItIsOnlyText(t *testing.T) {
	s := newServer(t, newFake())
	own := "http://" + s.backend.Status().Address
	for _, tc := range []struct{ host, header, value, want string }{
		{host: "localhost:9001", want: "http://localhost:9001"},
		{host: "[::1]:9001", want: "http://[::1]:9001"},
		{host: "localhost", header: "X-Forwarded-Proto", value: "https", want: "https://localhost"},
		{host: "localhost", header: "X-Forwarded-Host", value: "lab.example:8110", want: "http://lab.example:8110"},
		{host: "", want: own},
		{host: "a';date;'.localhost", want: own},
		{host: "a[1-9].localhost", want: own},
		{host: "localhost", header: "X-Forwarded-Host", value: "a@lab.example/b?", want: own},
		{host: "localhost", header: "X-Forwarded-Proto", value: "file", want: own},
	} {
		r, w := httptest.NewRequest("GET", "/", nil), httptest.NewRecorder()
		r.Host = tc.host
		r.Header.Set(tc.header, tc.value)
		s.ServeHTTP(w, r)
		// zsh would take the brackets of an unquoted IPv6 address for a file pattern.
		want := "curl -L '" + tc.want + "/v1/acquire' "
		if _, got, _ := strings.Cut(w.Body.String(), "Try: "); !strings.HasPrefix(got, want) {
			t.Errorf("for %+v, GET / responds with %d and suggests %q, want %q", tc, w.Code, got, want)
		}
	}
}

// The server ignores the Content-Type of a request, because curl -d labels every body as a form.
func TestServer_ContentTypeIsIgnored(t *testing.T) {
	for _, contentType := range []string{"", "application/x-www-form-urlencoded", "text/plain", "nonsense/;;"} {
		r, _ := http.NewRequest("POST", "http://h1:1/v1/acquire", strings.NewReader(acquireBody))
		r.Header.Set("Content-Type", contentType)
		if w := recorded(newServer(t, newFake()), r); w.Code != 200 {
			t.Errorf("%q: got %d, want 200", contentType, w.Code)
		}
	}
}

// New rejects an invalid configuration.
func TestConfig_Validate(t *testing.T) {
	good := DefaultConfig()
	good.Backend = newFake()
	if err := good.Validate(); err != nil {
		t.Error(err)
	}
	for _, spoil := range []func(*Config){
		func(c *Config) { c.Backend = nil },
		func(c *Config) { c.Logger = nil },
		func(c *Config) { c.MinTTL = 0 },
		func(c *Config) { c.MaxTTL = c.MinTTL - 1 },
	} {
		c := good
		spoil(&c)
		if _, err := New(c); err == nil {
			t.Errorf("%+v was accepted", c)
		}
	}
	// Bounds that are not whole milliseconds are rounded inward.
	want := strictjson.Bounds{What: "a whole number of milliseconds", Min: 2, Max: 3}
	if got := decode.MillisBounds(1500*time.Microsecond, 3999*time.Microsecond); got != want {
		t.Errorf("bounds are %v, want %v", got, want)
	}
}

// observedWriter calls observe when the response begins.
type observedWriter struct {
	http.ResponseWriter
	observe func()
}

func (w observedWriter) WriteHeader(status int) {
	w.observe()
	w.ResponseWriter.WriteHeader(status)
}

// A client may send its next request on another connection as soon as it has the response.
func TestResponse_AcknowledgedChangeIsAlreadyInEffect(t *testing.T) {
	checkLab(t, func(t *testing.T, x *labNodes) {
		s := newServer(t, x.Leader())
		s.enableLab(x.Lab(x.Leader().ID()))
		for _, tc := range []struct {
			path, body string
			inEffect   func() bool
		}{
			{"/v1/faults", `{"fault":"cut","peers":["clients"],"duration_ms":3000}`, func() bool { return !s.lab.Empty() }},
			{"/v1/log-level", `{"level":"error","for_ms":1000}`, func() bool { return !s.log.IsWarn() }},
		} {
			wasInEffect, w := false, httptest.NewRecorder()
			observed := observedWriter{w, func() { wasInEffect = tc.inEffect() }}
			s.ServeHTTP(observed, httptest.NewRequest("POST", tc.path, strings.NewReader(tc.body)))
			if w.Code != http.StatusOK || !wasInEffect {
				t.Errorf("POST %s: got %d, and the change was in effect: %v; want 200 and true", tc.path, w.Code, wasInEffect)
			}
		}
	})
}
