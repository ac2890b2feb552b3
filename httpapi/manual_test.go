package httpapi

import (
	"io"
	"os"
	"strings"
	"testing"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
)

var manualMode = clustertest.Options{Lab: true, Configure: func(cfg *cluster.Config) { cfg.Trace, cfg.Manual = true, true }}

// playManual collects every response of the routes of manual mode.
func playManual(t *testing.T) []recordedResponse {
	const timeout, compact = "POST " + timeoutPath, "POST " + compactPath
	c := clustertest.New(t, 1, manualMode)
	node := c.Node("n1")
	x := &scene{t: t, cluster: c, servers: map[string]*Server{
		"n1":        newServer(t, node, func(cfg *Config) { cfg.Lab, cfg.Manual = c.Lab("n1"), node.Manual() }),
		"automatic": newServer(t, node),
	}}
	c.Until("Raft has started", func() bool { return node.Status().Waiting == "" && node.Status().Term > 0 })
	x.expect("n1", compact, "", 409)
	x.expect("n1", timeout, "", 200)
	c.Leader()
	x.expect("n1", timeout, "", 409)
	x.expect("n1", compact, "", 200)
	x.expect("n1", "POST /v1/faults", `{"fault":"entry_limit","index":3,"duration_ms":1000}`, 200)
	x.expect("n1", "GET /v1/status", "", 200)

	c.Stop("n1")
	for _, call := range []string{timeout, compact} {
		x.expect("n1", call, "", 503)
		x.expect("automatic", call, "", 404)
		x.expect("n1", call, "{}", 400)
		x.expect("n1", call, strings.Repeat(" ", maxBody+1), 413)
		r := request(call, "")
		r.Header.Set("Origin", "http://other.example")
		x.record(x.servers["n1"], r)
		r = request(call, " ")
		r.Body = io.NopCloser(failingReader{os.ErrDeadlineExceeded})
		x.record(x.servers["n1"], r)
	}
	return x.answers
}
