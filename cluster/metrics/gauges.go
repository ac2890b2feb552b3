package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"leasehold/cluster"
)

// gauges holds the values that are read from the node at each scrape.
type gauges struct {
	leases, connections           *prometheus.GaugeVec
	waiters, registers, streams   prometheus.Gauge
	leader, term, applied, behind prometheus.Gauge
	voters, reachable, stuck      prometheus.Gauge
	diverged, stateBytes, quota   prometheus.Gauge
}

func newGauges(r *prometheus.Registry) gauges {
	one := func(name, help string) prometheus.Gauge {
		return register(r, prometheus.NewGauge(prometheus.GaugeOpts{Namespace: "leasehold", Name: name, Help: help}))
	}
	by := func(label, name, help string) *prometheus.GaugeVec {
		return register(r, prometheus.NewGaugeVec(prometheus.GaugeOpts{Namespace: "leasehold", Name: name, Help: help}, []string{label}))
	}
	return gauges{
		leases:      by("state", "leases", "Number of leases, by state: held, or cooling (in a lock delay)."),
		waiters:     one("waiters", "Number of waiters in the queues of all leases."),
		registers:   one("registers", "Number of registers that have been written."),
		stateBytes:  one("state_bytes", "Estimated size of all leases, waiters and registers, as counted against the quota."),
		quota:       one("state_quota_bytes", "The quota that this node enforces while it leads (--max-state-bytes), or 0 if it has none."),
		leader:      one("leader", "1 if this node is the leader and is serving requests, otherwise 0."),
		term:        one("term", "The current Raft term of this node."),
		applied:     one("applied_index", "Index of the last log entry that this node has applied."),
		behind:      one("behind_entries", "Number of log entries that the leader recently reported and this node has not yet applied."),
		voters:      one("voters", "Number of voting members."),
		reachable:   one("voters_reachable", "Number of voters that respond to this node, including this node."),
		stuck:       one("voters_stuck", "Number of reachable voters that have stopped catching up with the log. Only the leader counts them."),
		diverged:    one("diverged_peers", "Number of members whose state differed from the state of this node at the latest comparison."),
		connections: by("kind", "connections", "Number of open connections, by kind: client or node."),
		streams:     one("streams", "Number of open event streams."),
	}
}

func (x *gauges) set(g cluster.Gauges, streams int) {
	leader := 0
	if g.Serves {
		leader = 1
	}
	x.leases.WithLabelValues("held").Set(float64(g.Held))
	x.leases.WithLabelValues("cooling").Set(float64(g.Cooling))
	x.waiters.Set(float64(g.Waiters))
	x.registers.Set(float64(g.Registers))
	x.stateBytes.Set(float64(g.StateBytes))
	x.quota.Set(float64(g.MaxStateBytes))
	x.leader.Set(float64(leader))
	x.term.Set(float64(g.Term))
	x.applied.Set(float64(g.Applied))
	x.behind.Set(float64(g.Behind))
	x.voters.Set(float64(g.Voters))
	x.reachable.Set(float64(g.Reachable))
	x.stuck.Set(float64(g.Stuck))
	x.diverged.Set(float64(g.DivergedPeers))
	x.connections.WithLabelValues("client").Set(float64(g.Clients))
	x.connections.WithLabelValues("node").Set(float64(g.Nodes))
	x.streams.Set(float64(streams))
}

// Certificate registers a gauge for the time at which the current certificate chain expires.
func (m *Metrics) Certificate(ends func() time.Time) {
	m.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: "leasehold", Name: "certificate_expires_timestamp_seconds", Help: "Unix time at which the certificate of this node, or a CA certificate in its chain, expires. Only nodes with TLS have this metric.",
	}, func() float64 { return float64(ends().Unix()) }))
}

// Reloads registers a counter for failed attempts to reload the keys or the certificates.
func (m *Metrics) Reloads(what string, failures func() uint64) {
	m.registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Namespace: "leasehold", Name: "reload_errors_total", Help: "Number of failed attempts to reload a changed file, by file: keys or certificates. Only nodes with API keys or TLS have this metric.",
		ConstLabels: prometheus.Labels{"file": what},
	}, func() float64 { return float64(failures()) }))
}
