// Package stopwatch measures how long a cluster is unavailable when its leader fails. It implements
// "leasehold stopwatch".
//
// One probe per node (probe.go) sends requests that need a quorum. Stopwatch.observe classifies the
// Gap between two successful responses, and crash.go distinguishes a crash from a leadership
// transfer. summary.go compares the outages with a model of Raft's timers (model.go).
package stopwatch

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// Config configures a Stopwatch.
type Config struct {
	Client           client.Config   // how to reach the nodes
	HeartbeatTimeout time.Duration   // the heartbeat timeout that the nodes were started with
	Outages          int             // Run returns after this many outages; 0 means no limit
	Duration         time.Duration   // Run returns after this time; 0 means no limit
	Report           func(Gap) error // called for each gap as soon as it ends; an error stops Run
}

// Stopwatch measures the gaps in the service of a cluster.
type Stopwatch struct {
	config  Config
	cluster string // its ID
	members []wire.Member
	urls    map[string]string // the base URL of each member, by node ID
	// crashed reports whether a node has crashed since a time at which it was alive.
	crashed func(node string, alive time.Time) bool

	last       response        // the latest response; zero before the first
	responses  int             // number of responses that arrived without a gap
	latencySum time.Duration   // total latency of those responses
	outages    []time.Duration // outages that Raft's timers ended
	fast       []time.Duration // outages that fast failover ended
	stalls     int
}

// New waits until a leader serves, and returns a Stopwatch for the members of its cluster.
func New(ctx context.Context, api *client.API, cfg Config) (*Stopwatch, error) {
	// The probes' request checks the API key, and finds a leader, which knows the members. It is sent
	// twice, because the API keeps the target of a redirect only if it already knows the cluster's ID,
	// which a new follower cannot name. The API would otherwise ask that follower for the members.
	var leader string
	for range 2 {
		_, err := api.Renew(ctx, neverGranted)
		if err != nil && !errors.Is(err, client.ErrLost) {
			return nil, err
		}
		if refusal, ok := errors.AsType[*client.Error](err); ok {
			leader = refusal.Server // unlike API.Leader, this is never empty
		}
	}
	known, err := api.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	urls, err := memberURLs(ctx, cfg.Client, leader, known.Members)
	return &Stopwatch{config: cfg, cluster: known.ClusterID, members: known.Members, urls: urls}, err
}

// Started reports whether any node has served a request, and so whether there is a Summary.
func (w *Stopwatch) Started() bool { return w.last.term != 0 }

// Run measures until it reaches the configured number of outages or duration, and then returns nil.
// If ctx ends first, it returns the cause.
func (w *Stopwatch) Run(ctx context.Context) error {
	// The buffer lets the probes continue while the loop waits for a crash detector.
	served := make(chan response, 4*crashGrace/probeEvery)
	probing, stop := context.WithCancel(ctx)
	var probes sync.WaitGroup
	defer probes.Wait()
	defer stop()
	var latest atomic.Pointer[response]
	detectors := map[string]*crashDetector{}
	for id, baseURL := range w.urls {
		p := newProbe(w.config.Client, baseURL, w.cluster, served, &latest)
		detectors[id] = p.crash
		probes.Go(func() { p.run(probing) })
	}
	w.crashed = func(node string, alive time.Time) bool {
		d, known := detectors[node]
		return known && d.crashedSince(alive)
	}
	var enough <-chan time.Time
	if w.config.Duration > 0 {
		enough = time.After(w.config.Duration)
	}
	for w.config.Outages == 0 || len(w.outages)+len(w.fast) < w.config.Outages {
		select {
		case s := <-served:
			if err := w.observe(s); err != nil {
				return err
			}
		case <-enough:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// The values of Gap.Event.
const (
	Ready    = "ready" // the first response; gaps are measured from here on
	Outage   = "outage"
	Stall    = "stall"
	Handover = "handover"
)

// Gap is the time between two responses, with the leader before and after it.
type Gap struct {
	Event      string  `json:"event"`
	GapMillis  float64 `json:"gap_ms,omitempty"`
	Before     string  `json:"leader_before,omitempty"`
	TermBefore uint64  `json:"term_before,omitempty"`
	Leader     string  `json:"leader"`
	Term       uint64  `json:"term"`
	// Fast marks an outage that fast failover ended after a crash.
	Fast bool `json:"fast_failover,omitempty"`
}

// observe classifies the gap before a response, and reports it unless it is an ordinary one.
func (w *Stopwatch) observe(s response) error {
	before := w.last
	if s.term < before.term || s.at.Before(before.at) {
		return nil // a late response from a former leader
	}
	w.last = s
	took := s.at.Sub(before.at)
	g := Gap{
		GapMillis: inMillis(took), Before: before.node, TermBefore: before.term,
		Leader: s.node, Term: s.term,
	}
	heartbeat := w.config.HeartbeatTimeout
	switch long := took >= heartbeat/2; {
	case before.term == 0:
		return w.config.Report(Gap{Event: Ready, Leader: s.node, Term: s.term})
	case s.term != before.term && took < heartbeat && w.crashed(before.node, before.at.Add(-before.took)):
		// No timer of Raft expires this soon.
		g.Event, g.Fast = Outage, true
		w.fast = append(w.fast, took)
	case long && s.term != before.term:
		g.Event = Outage
		w.outages = append(w.outages, took)
	case long:
		g.Event = Stall
		w.stalls++
	case s.term != before.term:
		g.Event = Handover
	default:
		w.responses++
		w.latencySum += s.took
		return nil
	}
	return w.config.Report(g)
}
