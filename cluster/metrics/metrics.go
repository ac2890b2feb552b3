package metrics

import (
	"bytes"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"

	"leasehold/cluster"
	"leasehold/internal/overload"
	"leasehold/lease"
)

// Metrics holds the metrics of one node. The Raft and process metrics cover the whole process, even
// if it runs several nodes.
type Metrics struct {
	registry *prometheus.Registry

	requests                 *prometheus.CounterVec
	latency                  *prometheus.HistogramVec
	waits                    prometheus.Histogram
	queue, commit, fsync     prometheus.Histogram
	grants, leaders, stalled prometheus.Counter
	ended                    *prometheus.CounterVec
	gauges

	refusedRequests, refusedHandshakes atomic.Uint64
}

var _ cluster.Meter = (*Metrics)(nil)

// shortTimes are the histogram buckets for operations that should take milliseconds. longTimes are
// the buckets for waiting in a lease's queue.
var (
	shortTimes = []float64{.001, .003, .01, .03, .1, .3, 1, 3}
	longTimes  = []float64{.1, 1, 10, 60, 600}
)

// New returns a Metrics whose counters are all zero.
func New() *Metrics {
	r := prometheus.NewRegistry()
	m := &Metrics{
		registry: r,
		requests: counters(r, "requests_total", "Number of responses to clients, by API call and by code (ok or the error code). Each call in a batch is also counted separately, and each renewal in a renew-many is also counted as a renew.", "call", "code"),
		latency: register(r, prometheus.NewHistogramVec(histogram("request_seconds",
			"Request latency, excluding requests that waited in a lease's queue.", shortTimes), []string{"call"})),
		waits:   register(r, prometheus.NewHistogram(histogram("wait_seconds", "Time that a waiter spent in a lease's queue before its grant.", longTimes))),
		queue:   register(r, prometheus.NewHistogram(histogram("queue_seconds", "Time that a write waited before it was submitted to Raft.", shortTimes))),
		commit:  register(r, prometheus.NewHistogram(histogram("commit_seconds", "Time from submitting a write to Raft until it was applied.", shortTimes))),
		fsync:   register(r, prometheus.NewHistogram(histogram("fsync_seconds", "Duration of one write to disk, including the fsync.", shortTimes))),
		grants:  counter(r, "grants_total", "Number of grants made while this node was the leader."),
		ended:   counters(r, "grants_ended_total", "Number of grants that ended while this node was the leader, by how they ended: released, expired, reclaimed or revoked.", "how"),
		leaders: counter(r, "leader_changes_total", "Number of times that this node has become the leader."),
		stalled: counter(r, "clock_stalled_seconds_total", "Time during which this process was stalled while it was the leader. Leases are extended by this time."),
		gauges:  newGauges(r),
	}
	// Create these series at zero. Otherwise Prometheus would miss their first increase.
	m.requests.WithLabelValues("renew", "lease_lost")
	m.requests.WithLabelValues("put-registers", "stale_token")
	for _, how := range []lease.How{lease.Released, lease.Expired, lease.Reclaimed, lease.Revoked} {
		m.ended.WithLabelValues(string(how))
	}
	r.MustRegister(
		overloadCounter("request", &m.refusedRequests),
		overloadCounter("handshake", &m.refusedHandshakes),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		collectors.NewGoCollector(collectors.WithGoCollectorMemStatsMetricsDisabled()),
	)
	followRaft(r)
	return m
}

func overloadCounter(work string, refused *atomic.Uint64) prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Namespace: "leasehold", Name: "overload_refusals_total", Help: "Number of refusals because this node was overloaded, by the refused work: request or handshake (TLS).",
		ConstLabels: prometheus.Labels{"work": work},
	}, func() float64 { return float64(refused.Load()) })
}

func register[C prometheus.Collector](r *prometheus.Registry, c C) C {
	r.MustRegister(c)
	return c
}

func histogram(name, help string, buckets []float64) prometheus.HistogramOpts {
	return prometheus.HistogramOpts{Namespace: "leasehold", Name: name, Help: help, Buckets: buckets}
}

func counter(r *prometheus.Registry, name, help string) prometheus.Counter {
	return register(r, prometheus.NewCounter(prometheus.CounterOpts{Namespace: "leasehold", Name: name, Help: help}))
}

func counters(r *prometheus.Registry, name, help string, labels ...string) *prometheus.CounterVec {
	return register(r, prometheus.NewCounterVec(prometheus.CounterOpts{Namespace: "leasehold", Name: name, Help: help}, labels))
}

// Proposed implements [cluster.Meter].
func (m *Metrics) Proposed(queued, committing time.Duration) {
	m.queue.Observe(queued.Seconds())
	m.commit.Observe(committing.Seconds())
}

// Written implements [cluster.Meter].
func (m *Metrics) Written(took time.Duration) { m.fsync.Observe(took.Seconds()) }

// Stalled implements [cluster.Meter].
func (m *Metrics) Stalled(d time.Duration) { m.stalled.Add(d.Seconds()) }

// Led implements [cluster.Meter].
func (m *Metrics) Led(r lease.Result) {
	for _, e := range r.Events {
		switch e.Kind {
		case lease.KindLeader:
			m.leaders.Inc()
		case lease.KindGranted:
			m.grants.Inc()
		case lease.KindReleased, lease.KindExpired, lease.KindReclaimed, lease.KindRevoked:
			m.ended.WithLabelValues(string(e.Kind)).Inc()
		}
	}
}

// Answered counts one HTTP API response.
func (m *Metrics) Answered(call, code string) {
	m.requests.WithLabelValues(call, code).Inc()
	if code == overload.Code {
		m.refusedRequests.Add(1)
	}
}

// Took records the latency of one HTTP API request.
func (m *Metrics) Took(call string, d time.Duration) {
	m.latency.WithLabelValues(call).Observe(d.Seconds())
}

// Waited records how long an acquire waited in the queue before it was granted.
func (m *Metrics) Waited(d time.Duration) { m.waits.Observe(d.Seconds()) }

// Text updates the gauges and returns all metrics in version 0.0.4 of the Prometheus text format.
func (m *Metrics) Text(g cluster.Gauges, streams int) (string, error) {
	m.set(g, streams)
	m.refusedHandshakes.Store(g.RefusedHandshakes)
	families, err := m.registry.Gather()
	if err != nil {
		return "", err
	}
	var b bytes.Buffer
	for _, f := range families {
		if _, err := expfmt.MetricFamilyToText(&b, f); err != nil {
			return "", err
		}
	}
	return b.String(), nil
}
