// Package metrics collects the metrics of a node and exports them in the Prometheus text format.
//
//	cluster ─▶ Meter ─┐                        ┌─ GET /metrics
//	httpapi ─▶ Meter ─┼─▶ Metrics ─▶ registry ─┤
//	Raft ─▶ raftSink ─┘       ▲                └─ deploy/alerts.yml, deploy/grafana.json
//	                  Gauges ─┘ read at each scrape
//
// Start reading at [New] in metrics.go, which defines the counters and histograms. gauges.go has
// the values that are read from the node at each scrape, and raft.go converts the metrics of
// hashicorp/raft.
//
// Packages cluster and httpapi each declare a Meter interface through which they report events, so
// they do not depend on Prometheus. [Metrics] implements both interfaces. Lease names, holders and
// addresses are never used as labels, because clients must not be able to increase the number of
// time series.
package metrics
