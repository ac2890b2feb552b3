package work

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"testing"

	"leasehold/torture/history"
)

// server is an http.RoundTripper that gives the same response to every request.
type server struct {
	status int
	body   string
	err    error // returned instead of a response
	unsent bool  // the request fails before a connection is established
}

func (s server) RoundTrip(req *http.Request) (*http.Response, error) {
	if trace := httptrace.ContextClientTrace(req.Context()); trace != nil && !s.unsent {
		trace.GotConn(httptrace.GotConnInfo{Conn: &pausableConn{name: "n1#1"}})
	}
	if s.err != nil {
		return nil, s.err
	}
	header := http.Header{"X-Leasehold-Node": {"n1"}, "X-Leasehold-Term": {"3"}, "X-Leasehold-Index": {"9"}}
	return &http.Response{StatusCode: s.status, Header: header, Body: io.NopCloser(strings.NewReader(s.body))}, nil
}

// The recorder turns each HTTP exchange into operations of the history. It records a definite outcome
// only if the client could know that outcome.
func TestRecorder_Outcomes(t *testing.T) {
	const (
		acquire = `{"name":"l","holder":"h","ttl_ms":1000,"request_id":"r"}`
		waiting = `{"name":"l","holder":"h","ttl_ms":1000,"request_id":"r","wait_ms":50}`
		renew   = `{"name":"l","holder":"h","token":7}`
		many    = `{"holder":"h","renewals":[{"name":"l","token":7},{"name":"m","token":8}]}`
	)
	broken := errors.New("connection reset")
	for _, test := range []struct {
		name, method, target, body string
		server
		want []history.Operation // only the fields that the test compares
	}{
		{
			"a grant", "POST", "/v1/acquire", acquire,
			server{status: 200, body: `{"token":9,"index":9,"term":3,"holder":"h","ttl_ms":1000}`},
			[]history.Operation{{Kind: history.Acquire, Name: "l", Outcome: history.OK, Answer: history.Answer{Token: 9, Index: 9}}},
		},
		{
			"a grant after a redirect", "POST", "/v1/acquire?via=n2", acquire,
			server{status: 200, body: `{"token":9,"index":9}`},
			[]history.Operation{{Kind: history.Acquire, Name: "l", Outcome: history.OK, Redirects: 1, Answer: history.Answer{Token: 9, Index: 9}}},
		},
		{
			"a refusal", "POST", "/v1/acquire", acquire,
			server{status: 409, body: `{"code":"held","lease":{"token":5}}`},
			[]history.Operation{{Kind: history.Acquire, Name: "l", Outcome: history.Refused, Code: "held", Answer: history.Answer{Token: 5, Index: 9}}},
		},
		{
			"a renewal that was overtaken", "POST", "/v1/renew", renew,
			server{status: 412, body: `{"code":"renewed","index":8}`},
			[]history.Operation{{Kind: history.Renew, Name: "l", Outcome: history.Nothing, Code: "renewed", Answer: history.Answer{Index: 9, EndedIndex: 8}}},
		},
		{
			"a member may not understand slots", "POST", "/v1/acquire", acquire,
			server{status: 409, body: `{"code":"not_upgraded"}`},
			[]history.Operation{{Kind: history.Acquire, Name: "l", Outcome: history.Nothing, Code: "not_upgraded", Answer: history.Answer{Index: 9}}},
		},
		{"a first redirect is not recorded", "POST", "/v1/acquire", acquire, server{status: 307}, nil},
		{
			"a second redirect is recorded", "POST", "/v1/acquire?via=n2", acquire,
			server{status: 307},
			[]history.Operation{{Kind: history.Acquire, Name: "l", Outcome: history.Nothing, Redirects: 2, Answer: history.Answer{Index: 9}}},
		},
		{
			"a redirect of a waiting acquire has an unknown outcome", "POST", "/v1/acquire", waiting,
			server{status: 307},
			[]history.Operation{{Kind: history.Acquire, Name: "l", Outcome: history.Unknown, Redirects: 1, Answer: history.Answer{Index: 9}}},
		},
		{
			"no leader", "POST", "/v1/acquire", acquire,
			server{status: 503, body: `{"code":"no_leader","request_id":"r"}`},
			[]history.Operation{{Kind: history.Acquire, Name: "l", Outcome: history.Nothing, Code: "no_leader", Answer: history.Answer{Index: 9}}},
		},
		{
			"no leader for a waiting acquire", "POST", "/v1/acquire", waiting,
			server{status: 503, body: `{"code":"no_leader","request_id":"r"}`},
			[]history.Operation{{Kind: history.Acquire, Name: "l", Outcome: history.Unknown, Code: "no_leader", Answer: history.Answer{Index: 9}}},
		},
		{
			"an unknown outcome", "POST", "/v1/renew", renew,
			server{status: 504, body: `{"code":"outcome_unknown"}`},
			[]history.Operation{{Kind: history.Renew, Name: "l", Outcome: history.Unknown, Code: "outcome_unknown", Answer: history.Answer{Index: 9}}},
		},
		{
			"a connection that broke", "POST", "/v1/renew", renew,
			server{err: broken},
			[]history.Operation{{Kind: history.Renew, Name: "l", Outcome: history.Unknown}},
		},
		{"a connection that was never established", "POST", "/v1/renew", renew, server{err: broken, unsent: true}, nil},
		{
			"a connection that the server ended", "POST", "/v1/renew", renew,
			server{err: io.EOF},
			[]history.Operation{{Kind: history.Renew, Name: "l", Outcome: history.Unknown, Code: history.ConnectionEnded}},
		},
		{
			"a lookup by request ID", "GET", "/v1/requests/r?name=l", "",
			server{status: 200, body: `[{"name":"l","holder":"other","state":"ended","token":3},{"name":"l","holder":"","state":"granted","token":4}]`},
			[]history.Operation{{Kind: history.Lookup, Name: "l", Outcome: history.OK, Answer: history.Answer{Token: 4, Index: 9}}},
		},
		{
			"several renewals in one request", "POST", "/v1/renew-many", many,
			server{status: 200, body: `{"index":9,"results":[{"name":"l","token":7,"renewed":true},{"name":"m","token":8,"code":"lease_lost","index":6}]}`},
			[]history.Operation{
				{Kind: history.RenewMany, Name: "l", Outcome: history.OK, Answer: history.Answer{Token: 7, Index: 9}},
				{Kind: history.RenewMany, Name: "m", Outcome: history.Refused, Code: "lease_lost", Answer: history.Answer{Index: 9}},
			},
		},
		{
			"a batch of calls", "POST", "/v1/batch", `{"calls":[{"acquire":` + acquire + `},{"renew":` + renew + `},{"release":` + renew + `},{"release":` + renew + `}]}`,
			server{status: 200, body: `{"results":[{"acquire":{"token":7,"index":7}},{"problem":{"status":410,"code":"lease_lost","lease":{"token":7,"index":8}}},` +
				`{"release":{"token":7,"index":6}},{"release":{"token":7,"index":6,"already":true}}]}`},
			[]history.Operation{
				{Kind: history.Acquire, Name: "l", Outcome: history.OK, Answer: history.Answer{Token: 7, Index: 7}},
				{Kind: history.Renew, Name: "l", Outcome: history.Refused, Code: "lease_lost", Answer: history.Answer{Token: 7, Index: 8}},
				{Kind: history.Release, Name: "l", Outcome: history.OK, Answer: history.Answer{Token: 7, Index: 6}},
				{Kind: history.Release, Name: "l", Outcome: history.OK, Answer: history.Answer{Token: 7}}, // the index of its own entry is unknown
			},
		},
		{
			"a batch with an unknown outcome", "POST", "/v1/batch", `{"calls":[{"acquire":` + acquire + `},{"renew":` + renew + `}]}`,
			server{err: io.EOF},
			[]history.Operation{
				{Kind: history.Acquire, Name: "l", Outcome: history.Unknown, Code: history.ConnectionEnded},
				{Kind: history.Renew, Name: "l", Outcome: history.Unknown, Code: history.ConnectionEnded},
			},
		},
		{
			"a stale read", "GET", "/v1/leases/a/b?consistency=stale", "",
			server{status: 200, body: `{"state":"held","token":4,"stale":true,"applied_index":6}`},
			[]history.Operation{{Kind: history.StaleGet, Name: "a/b", Outcome: history.OK, Answer: history.Answer{Token: 4, Index: 6}}},
		},
		{"a status request is not recorded", "GET", "/v1/status", "", server{status: 200, body: `{}`}, nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			log := NewLog(history.NewRecorder(nil))
			client := &http.Client{
				Transport:     (&recorder{"c", test.server, log}).transport(),
				CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
			}
			req, err := http.NewRequestWithContext(context.Background(), test.method, "http://n1:8000"+test.target, strings.NewReader(test.body))
			if err != nil {
				t.Fatal(err)
			}
			resp, err := client.Do(req)
			if (err != nil) != (test.server.err != nil) {
				t.Fatalf("the request returned the error %v, want %v", err, test.server.err)
			}
			if err == nil {
				body, err := io.ReadAll(resp.Body)
				resp.Body.Close()
				if err != nil || string(body) != test.server.body {
					t.Errorf("the client read %q, %v, want the unchanged body", body, err)
				}
			}
			got := log.History().Operations
			if len(got) != len(test.want) {
				t.Fatalf("recorded %d operations, want %d: %+v", len(got), len(test.want), got)
			}
			for i, want := range test.want {
				op := got[i]
				if op.Kind != want.Kind || op.Name != want.Name || op.Outcome != want.Outcome || op.Code != want.Code || op.Redirects != want.Redirects {
					t.Errorf("got %+v, want %+v", op, want)
				}
				if op.Answer.Token != want.Answer.Token || op.Answer.Index != want.Answer.Index || op.Session != "n1#1" || op.Client != "c" {
					t.Errorf("got %+v, want %+v", op, want)
				}
				if (op.Batch != "") != (op.Kind == history.RenewMany) || op.Batch != got[0].Batch {
					t.Errorf("Batch = %q, want one shared ID for the renewals of renew-many, and none otherwise", op.Batch)
				}
			}
		})
	}
}

// A caller can attach a note to the context of a request, to set further fields of the recorded
// operation.
func TestRecorder_Notes(t *testing.T) {
	log := NewLog(history.NewRecorder(nil))
	client := &http.Client{Transport: (&recorder{"c", server{status: 200, body: `{}`}, log}).transport()}
	ctx := withNote(context.Background(), func(op *history.Operation) { op.Counter = true })
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, "http://n1:8000/v1/registers/r", strings.NewReader(`{"value":"1"}`))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if ops := log.History().Operations; len(ops) != 1 || !ops[0].Counter || *ops[0].Value != "1" || ops[0].Register != "r" {
		t.Errorf("recorded %+v, want one write of \"1\" to r with Counter set", ops)
	}
}

func TestAgain_KeepsAnEmptyBodyRecognizable(t *testing.T) {
	req, err := http.NewRequest("GET", "http://n1/v1/status", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	if got := again(req, t.Context(), []byte{}).Body; got != http.NoBody {
		t.Errorf("got a body of type %T, want http.NoBody", got)
	}
}
