package httpapi

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"leasehold/cluster"
	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// Each call of a batch is parsed like a single request, and has its own result at the same
// position.
func TestServer_Batch(t *testing.T) {
	b := newFake()
	b.answers = []cluster.Answer{{Outcome: b.outcome}, {Err: refusal(fakeEnded, nil, lease.Event{Cause: lease.ErrLost, Token: 9, Other: 11})}, {Outcome: b.outcome}}
	s := newServer(t, b)
	w := do(t, s, "POST", "/v1/batch", ` { "calls" : [ {"acquire" : {"name":"jobs/a","holder":"h","ttl_ms":10000,"request_id":"}\"{"}} ,
		{"acquire":{"name":"jobs//a","holder":"h","ttl_ms":10000}}, {"renew":{"token":9,"name":"jobs/b","holder":"h"}},
		{"release":{"name":"jobs/a","holder":"h","token":12}} ] } `)
	var got wire.Batch
	if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || len(got.Results) != 4 {
		t.Fatalf("got %s, %v, want 4 results", w.Body, err)
	}
	if r := got.Results; r[0].Acquire == nil || r[0].Acquire.Token != 12 || r[1].Problem.Field != "name" || r[2].Problem.Code != "lease_lost" || r[3].Release == nil {
		t.Errorf("got %s, want a grant, an invalid name, lease_lost and a release", w.Body)
	}
	want := []lease.Command{
		lease.Acquire{Name: "jobs/a", Holder: "h", TTL: fakeGrant.TTL, RequestID: `}"{`},
		lease.Renew{Name: "jobs/b", Holder: "h", Token: 9},
		lease.Release{Name: "jobs/a", Holder: "h", Token: 12},
	}
	if len(b.calls) != 1 || !reflect.DeepEqual(b.calls[0], want) {
		t.Errorf("the backend received %+v, want %+v", b.calls, want)
	}
	text, _ := s.meter.Text(b.Gauges(), 0)
	for _, counted := range []string{`{call="batch",code="ok"} 1`, `{call="acquire",code="ok"} 1`, `{call="acquire",code="invalid_argument"} 1`, `{call="renew",code="lease_lost"} 1`} {
		if !strings.Contains(text, "leasehold_requests_total"+counted) {
			t.Errorf("leasehold_requests_total lacks %s", counted)
		}
	}
}

func TestServer_Batch_RefusesAReclaimWithoutItsToken(t *testing.T) {
	b := newFake()
	b.answers = []cluster.Answer{{Outcome: b.outcome}}
	w := do(t, newServer(t, b), "POST", "/v1/batch", `{"calls":[{"acquire":{"name":"jobs/a","holder":"h","ttl_ms":10000,"reclaim":true}}]}`)
	if !strings.Contains(w.Body.String(), `"field":"reclaim_token"`) {
		t.Errorf("got %s, want a refusal that names reclaim_token", w.Body)
	}
}

// The permission of an API key is checked separately for each call of a batch.
func TestServer_Batch_Keys(t *testing.T) {
	b := newFake()
	s := newServer(t, b)
	k := requireKeys(t, s)
	var got wire.Batch
	w := doWithHeaders(s, "POST", "/v1/batch", `{"calls":[{"release":{"name":"other/a","holder":"h","token":12}},{"release":{"name":"jobs/a","holder":"h","token":12}}]}`,
		wire.KeyHeader, k.secrets["writer"])
	if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || len(got.Results) != 2 {
		t.Fatalf("got %s, %v, want 2 results", w.Body, err)
	}
	if got.Results[0].Problem == nil || got.Results[0].Problem.Code != "forbidden" || got.Results[1].Release == nil {
		t.Errorf("got %s, want forbidden and a release", w.Body)
	}
	if want := []lease.Command{lease.Release{Name: "jobs/a", Holder: "h", Token: 12}}; !reflect.DeepEqual(b.calls, []any{want}) {
		t.Errorf("the backend received %+v, want %+v", b.calls, want)
	}
}
