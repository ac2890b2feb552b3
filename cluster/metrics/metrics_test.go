package metrics_test

import (
	"fmt"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/cluster/metrics"
	"leasehold/httpapi"
)

// node is the API of a single-node cluster with metrics.
type node struct {
	t   *testing.T
	api *httpapi.Server
}

func newNode(t *testing.T) *node {
	m := metrics.New()
	m.Certificate(time.Now)
	m.Reloads("keys", func() uint64 { return 0 })
	c := clustertest.New(t, 1, clustertest.Options{Configure: func(c *cluster.Config) { c.Meter = m }})
	cfg := httpapi.DefaultConfig()
	cfg.Backend, cfg.Meter = c.Leader(), m
	cfg.Insecure = true // package httptest uses the public name example.com
	api, err := httpapi.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return &node{t, api}
}

// request sends a request such as "POST /v1/acquire", and returns the response body.
func (n *node) request(call, body string) string {
	method, path, _ := strings.Cut(call, " ")
	w := httptest.NewRecorder()
	n.api.ServeHTTP(w, httptest.NewRequest(method, path, strings.NewReader(body)))
	return w.Body.String()
}

// series returns the lines of /metrics that are not comments.
func (n *node) series() []string {
	return slices.DeleteFunc(strings.Split(n.request("GET /metrics", ""), "\n"), func(line string) bool {
		return line == "" || strings.HasPrefix(line, "#")
	})
}

// Requests, waits, grants and the node's state appear in the documented metrics.
func TestMetrics_Count(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		acquire := func(name, more string) {
			n.request("POST /v1/acquire", `{"name":"`+name+`","holder":"h","ttl_ms":1000`+more+`}`)
		}
		acquire("a", "")                                                   // granted at index 3
		acquire("a", `,"wait_ms":100`)                                     // times out
		acquire("a", `,"wait_ms":5000`)                                    // granted when the first grant expires
		acquire("a", "")                                                   // refused, because the lease is held
		n.request("POST /v1/renew", `{"name":"a","holder":"h","token":1}`) // no such grant
		n.request("POST /v1/renew-many", `{"holder":"h","renewals":[{"name":"a","token":1},{"name":"b","token":1}]}`)
		n.request("PUT /v1/registers/r", `{"value":"v","token":9}`)
		n.request("PUT /v1/registers/r", `{"value":"v","token":8}`)
		n.request("GET /nowhere", "")
		got := n.series()
		for _, want := range []string{
			`leasehold_requests_total{call="acquire",code="ok"} 2`,
			`leasehold_requests_total{call="acquire",code="held"} 1`,
			`leasehold_requests_total{call="acquire",code="wait_timeout"} 1`,
			`leasehold_requests_total{call="renew",code="lease_lost"} 3`,
			`leasehold_requests_total{call="renew-many",code="ok"} 1`,
			`leasehold_requests_total{call="put-registers",code="stale_token"} 1`,
			`leasehold_requests_total{call="none",code="not_found"} 1`,
			`leasehold_request_seconds_count{call="acquire"} 2`, // the other two acquires waited
			`leasehold_wait_seconds_count 1`,
			`leasehold_wait_seconds_bucket{le="0.1"} 0`,
			`leasehold_wait_seconds_bucket{le="1"} 1`,
			`leasehold_grants_total 2`,
			`leasehold_grants_ended_total{how="expired"} 1`,
			`leasehold_leader_changes_total 1`,
			`leasehold_leader 1`,
			`leasehold_leases{state="held"} 1`,
			`leasehold_registers 1`,
			`leasehold_state_quota_bytes 0`,
			`leasehold_voters 1`,
			`leasehold_voters_reachable 1`,
			`leasehold_voters_stuck 0`,
			`leasehold_behind_entries 0`,
			`leasehold_diverged_peers 0`,
			`leasehold_reload_errors_total{file="keys"} 0`,
		} {
			if !slices.Contains(got, want) {
				t.Errorf("the metrics lack the line %s", want)
			}
		}
		if t.Failed() {
			t.Log(strings.Join(got, "\n"))
		}
	})
}

// The set of series does not grow with the number of lease names, holders or paths.
func TestMetrics_CardinalityIsBounded(t *testing.T) {
	rounds := 10
	if testing.Short() {
		rounds = 1
	}
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		names := func() (all []string) {
			for _, line := range n.series() {
				all = append(all, line[:strings.LastIndexByte(line, ' ')])
			}
			return all
		}
		use := func(from, to int) {
			var all sync.WaitGroup
			for i := from; i < to; i++ {
				all.Go(func() {
					n.request("POST /v1/acquire", fmt.Sprintf(`{"name":"l%d","holder":"h%d","ttl_ms":3600000}`, i, i))
					n.request(fmt.Sprintf("GET /v1/leases/l%d", i), "")
					n.request(fmt.Sprintf("GET /nowhere%d", i), "")
				})
			}
			all.Wait()
		}
		use(0, 10)
		names() // the request for /metrics adds series of its own
		few := names()
		for i := range rounds {
			use(10+999*i, 10+999*(i+1))
		}
		if many := names(); !slices.Equal(few, many) || len(many) > 600 {
			t.Errorf("got %d series, want the same %d as before, and at most 600", len(many), len(few))
		}
		if !slices.Contains(n.series(), fmt.Sprintf(`leasehold_leases{state="held"} %d`, 10+999*rounds)) {
			t.Errorf("the metrics do not report %d held leases", 10+999*rounds)
		}
	})
}

// everyMetric returns the /metrics page of a node that has served one request.
func everyMetric(t *testing.T) (text string) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.request("GET /livez", "")
		text = n.request("GET /metrics", "")
	})
	return text
}

// Every metric that the alerts and the dashboard refer to exists.
func TestMetrics_Deploy(t *testing.T) {
	text := everyMetric(t)
	for _, file := range []string{"../../deploy/alerts.yml", "../../deploy/grafana.json"} {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		names := regexp.MustCompile(`\b(leasehold|process|go|raft)_[a-z_]+`).FindAllString(string(content), -1)
		if len(names) < 10 {
			t.Errorf("%s refers only to %q, want at least 10 metrics", file, names)
		}
		for _, name := range names {
			family := strings.TrimSuffix(name, "_bucket")
			if !strings.Contains(text, "\n# TYPE "+family+" ") && !strings.HasPrefix(text, "# HELP "+family) {
				t.Errorf("%s refers to %s, which does not exist", file, name)
			}
		}
	}
}

func TestMetrics_CountsRefusalsBecauseOfOverload(t *testing.T) {
	m := metrics.New()
	m.Answered("acquire", "overloaded")
	m.Answered("leases", "overloaded")
	m.Answered("acquire", "no_leader")
	text, err := m.Text(cluster.Gauges{RefusedHandshakes: 7}, 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`{work="request"} 2`, `{work="handshake"} 7`} {
		if want = "leasehold_overload_refusals_total" + want + "\n"; !strings.Contains(text, want) {
			t.Errorf("the metrics lack the line %q", want)
		}
	}
}
