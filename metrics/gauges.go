package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"leasehold/cluster"
)

// gauges are what is read off the node when somebody asks.
type gauges struct {
	leases, connections           *prometheus.GaugeVec
	waiters, registers, streams   prometheus.Gauge
	leader, term, applied, behind prometheus.Gauge
	voters, reachable, diverged   prometheus.Gauge
	stateBytes, quota             prometheus.Gauge
}

func newGauges(r *prometheus.Registry) gauges {
	one := func(name, help string) prometheus.Gauge {
		return register(r, prometheus.NewGauge(prometheus.GaugeOpts{Namespace: "leasehold", Name: name, Help: help}))
	}
	by := func(label, name, help string) *prometheus.GaugeVec {
		return register(r, prometheus.NewGaugeVec(prometheus.GaugeOpts{Namespace: "leasehold", Name: name, Help: help}, []string{label}))
	}
	return gauges{
		leases:      by("state", "leases", "Leases that are held or cooling."),
		waiters:     one("waiters", "Requests in the queues of all leases."),
		registers:   one("registers", "Registers that were ever written to."),
		stateBytes:  one("state_bytes", "Estimated size of all leases, waiters and registers, as counted against the quota."),
		quota:       one("state_quota_bytes", "The quota that this node enforces while it leads (--max-state-bytes), or 0 if it has none."),
		leader:      one("leader", "1 if this node leads and serves, else 0."),
		term:        one("term", "The term of Raft in which this node is."),
		applied:     one("applied_index", "The entry of the log up to which this node has come."),
		behind:      one("behind_entries", "Entries that the leader had a moment ago and this node has not applied."),
		voters:      one("voters", "Members that count for a majority."),
		reachable:   one("voters_reachable", "Voters that answer this node, itself among them."),
		diverged:    one("diverged_peers", "Members whose state differed from the state of this node at the latest comparison."),
		connections: by("kind", "connections", "Open connections with clients and with other nodes."),
		streams:     one("streams", "Clients that follow the events."),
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
	x.diverged.Set(float64(g.DivergedPeers))
	x.connections.WithLabelValues("client").Set(float64(g.Clients))
	x.connections.WithLabelValues("node").Set(float64(g.Nodes))
	x.streams.Set(float64(streams))
}

// Certificate adds when the certificate in force ends.
func (m *Metrics) Certificate(ends func() time.Time) {
	m.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: "leasehold", Name: "certificate_expires_timestamp_seconds", Help: "When the certificate of this node, or a CA certificate in its chain, expires.",
	}, func() float64 { return float64(ends().Unix()) }))
}

// Reloads adds how often files that have changed, the keys or the certificates, could not
// be used.
func (m *Metrics) Reloads(what string, failures func() uint64) {
	m.registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Namespace: "leasehold", Name: "reload_errors_total", Help: "Looks at files that have changed and cannot be used.",
		ConstLabels: prometheus.Labels{"file": what},
	}, func() float64 { return float64(failures()) }))
}
