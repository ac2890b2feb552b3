package cli

import (
	"encoding/json"
	"net/http"
	"slices"
	"testing"
	"time"

	"leasehold/httpapi/wire"
)

func TestServe_Lab_RecordsTheElection(t *testing.T) {
	t.Parallel()
	x := startLab(t)
	leader := x.leader()
	c := http.Client{Timeout: time.Minute}
	defer c.CloseIdleConnections()
	r, err := c.Get("http://" + x.nodes[leader].address + "/v1/trace")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	var trace wire.Trace
	if err := json.NewDecoder(r.Body).Decode(&trace); err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(trace.Records, func(r wire.TraceRecord) bool { return r.Stored == "vote" && r.Peer == leader }) {
		t.Errorf("got status %d and a trace without the leader's own vote: %+v", r.StatusCode, trace)
	}
}
