package gateway

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"leasehold/httpapi/wire"
)

const (
	// probeInterval is the least time between two probes of one node.
	probeInterval = 200 * time.Millisecond
	// silentAfter is how long a node counts as responding after its latest response to a probe.
	silentAfter = time.Second
	// patience is how long a request waits for more probes once some node has responded.
	patience = 300 * time.Millisecond
	// logInterval is the least time between two log lines about one node.
	logInterval = 5 * time.Second
)

var (
	errOtherCluster = errors.New("the node belongs to another cluster or life; if you have wiped or restored the cluster, restart the gateway")
	errNoKeys       = errors.New("the node has no API keys, so --allow-host needs --insecure")
	errUnconfirmed  = errors.New("most servers have not confirmed the node's cluster yet")
)

// directory knows the gateway's cluster, its members, and which of them respond.
//
// It learns from probes. Requests start the probes and lend them their API keys, so an idle gateway
// sends nothing. Each node has at most one probe in flight, which outlives the request that started it.
//
// The directory can always be out of date. That is harmless, because a node that does not lead
// redirects the request, and because the cluster of every response is checked.
type directory struct {
	cfg    Config
	ctx    context.Context // ends the probes
	cancel context.CancelFunc

	mu      sync.Mutex       // guards the fields below, and the contact of every node
	nodes   map[string]*node // the configured servers and the members, by address
	changed chan struct{}    // is closed and replaced when a probe ends
	origin  origin           // the gateway's cluster; zero while unknown
	settled bool             // origin never changes again
	members []wire.Node      // sorted by ID
	commit  uint64           // the commit index of the node that has reported the members

	pending  map[*pending]bool
	watching bool // a goroutine checks the pending requests
}

func newDirectory(cfg Config) *directory {
	cfg.Servers = slices.Compact(slices.Sorted(slices.Values(cfg.Servers))) // each server has one vote
	d := &directory{cfg: cfg, nodes: make(map[string]*node), pending: make(map[*pending]bool), changed: make(chan struct{})}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	for _, address := range cfg.Servers {
		d.nodes[address] = newNode(address, cfg)
	}
	return d
}

func (d *directory) close() {
	d.cancel()
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.nodes {
		n.transport.CloseIdleConnections()
	}
}

// choose returns the node that should get a request, or nil if no node responds. It prefers to hear
// from a leader and a majority first, because the first leader that responds may have been replaced.
func (d *directory) choose(r *http.Request) *node {
	key := keyOf(r)
	d.probeAll(key)
	ctx, cancel := context.WithTimeout(r.Context(), probeTimeout)
	defer cancel()
	impatient := time.After(patience)
	var refuser *node // a node that has refused the key, and can at least tell the client so
	for isPatient := true; ; {
		d.mu.Lock()
		if refuser == nil {
			refuser = d.findLocked(func(n *node) bool { return n.hasRefused(key) })
		}
		best, changed := d.bestLocked(), d.changed
		isGood := best != nil && best.leads() && d.majorityRespondsLocked()
		if best = cmp.Or(best, refuser); best == nil {
			d.repeatRefusedProbesLocked(key)
		}
		isFinal := ctx.Err() != nil || !d.isProbingLocked() || best != nil && !isPatient
		d.mu.Unlock()
		if isGood || isFinal {
			return best
		}
		select {
		case <-changed:
		case <-ctx.Done():
		case <-impatient:
			isPatient = false
		}
	}
}

// refusesKey reports whether the node that should get a request has refused the request's key.
func (d *directory) refusesKey(r *http.Request) bool {
	n := d.choose(r)
	d.mu.Lock()
	defer d.mu.Unlock()
	return n != nil && n.hasRefused(keyOf(r))
}

// isReplaced reports whether n is silent while another member leads in a later term.
func (d *directory) isReplaced(n *node) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.isReplacedLocked(n, d.bestLocked(), false)
}

// isReplacedLocked reports whether n is silent while best leads in a later term. With anyNode, it is
// enough that best responds.
func (d *directory) isReplacedLocked(n, best *node, anyNode bool) bool {
	if best == nil || d.respondsLocked(n) {
		return false
	}
	isSuccessor := best.leads() && (best.status.Term > n.status.Term || !n.leads())
	return anyNode || isSuccessor
}

// bestLocked returns the responding member that is most likely to serve a request, or nil. A configured
// server is not considered, because its name may lead to a different node each time.
func (d *directory) bestLocked() (best *node) {
	for _, m := range d.members {
		n := d.nodes[m.Address]
		if d.respondsLocked(n) && (best == nil || n.isBetterThan(best)) {
			best = n
		}
	}
	return best
}

func (d *directory) respondsLocked(n *node) bool {
	return time.Since(n.respondedAt) < silentAfter && d.origin.admits(n.origin)
}

func (d *directory) majorityRespondsLocked() bool {
	responding := 0
	for _, m := range d.members {
		if d.respondsLocked(d.nodes[m.Address]) {
			responding++
		}
	}
	return responding > len(d.members)/2
}

func (d *directory) isProbingLocked() bool {
	return d.findLocked(func(n *node) bool { return n.probing }) != nil
}

func (d *directory) findLocked(matches func(*node) bool) *node {
	for _, n := range d.nodes {
		if matches(n) {
			return n
		}
	}
	return nil
}

// probeAll starts a probe of every node that is due for one.
func (d *directory) probeAll(key apiKey) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.probeAllLocked(key)
}

func (d *directory) probeAllLocked(key apiKey) {
	for _, n := range d.nodes {
		if !n.probing && time.Since(n.probedAt) >= probeInterval {
			d.startProbeLocked(n, key)
		}
	}
	d.repeatRefusedProbesLocked(key)
}

// repeatRefusedProbesLocked probes the nodes that have refused another key. A client with a wrong key
// must not use up the probes of the other clients.
func (d *directory) repeatRefusedProbesLocked(key apiKey) {
	for _, n := range d.nodes {
		if !n.probing && n.refused != nil && *n.refused != key {
			d.startProbeLocked(n, key)
		}
	}
}

func (d *directory) startProbeLocked(n *node, key apiKey) {
	n.probing, n.probedAt = true, time.Now()
	go func() {
		report, err := n.probe(d.ctx, key)
		d.record(n, key, report, err)
	}()
}

// record stores the result of a probe.
func (d *directory) record(n *node, key apiKey, report report, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	close(d.changed)
	d.changed = make(chan struct{})
	n.probing, n.refused = false, nil
	if err != nil {
		d.failedLocked(n, err)
		return
	}
	n.respondedAt, n.origin = time.Now(), report.origin
	if report.status == nil {
		n.refused = &key
	} else {
		n.status = *report.status
	}
	lacksKeys := report.status != nil && report.status.Keys == ""
	if lacksKeys && d.cfg.HostName != "" && !d.cfg.Insecure {
		d.logLocked(n, errNoKeys)
	}
	if n.knowsLeader() {
		n.knewLeaderAt = n.respondedAt
	}
	d.voteLocked(report)
	switch {
	case d.origin.admits(report.origin):
		d.origin.life = cmp.Or(d.origin.life, report.origin.life) // a proxy may have dropped it from a refusal
		d.learnMembersLocked(report, key)
	case !d.origin.isUnknown():
		d.logLocked(n, errOtherCluster)
	case !d.isProbingLocked():
		d.logLocked(n, errUnconfirmed)
	}
}

// voteLocked chooses the gateway's cluster. If the gateway used any node that responds, a node that was
// set up again with empty data could grant leases that are held in the real cluster.
//
// The choice is final once most of the servers name one cluster, or a leader lists most of the servers
// as its members. Until then, the list of any node is enough, so that the web UI works without a quorum.
func (d *directory) voteLocked(r report) {
	if d.settled || r.origin.isUnknown() {
		return
	}
	votes, listed := 0, 0
	members := r.members()
	for _, address := range d.cfg.Servers {
		if o := d.nodes[address].origin; !o.isUnknown() && r.origin.admits(o) {
			votes++
		}
		if slices.ContainsFunc(members, hasAddress(address)) {
			listed++
		}
	}
	half := len(d.cfg.Servers) / 2
	d.settled = votes > half || listed > half && r.status.Role == "leader"
	isFirst := listed > half && d.origin.isUnknown()
	if (d.settled || isFirst) && d.origin != r.origin {
		d.origin, d.members, d.commit = r.origin, nil, 0
		d.cfg.Logger.Info("found the cluster", "cluster_id", r.origin.cluster)
	}
}

// learnMembersLocked takes the members from the node that has committed the most. It probes new
// members, and forgets the nodes that have left.
func (d *directory) learnMembersLocked(r report, key apiKey) {
	if r.status == nil || r.origin.cluster != d.origin.cluster || r.status.CommitIndex < d.commit {
		return
	}
	d.members, d.commit = r.members(), r.status.CommitIndex
	wanted := slices.Clone(d.cfg.Servers)
	for _, m := range d.members {
		wanted = append(wanted, m.Address)
		if d.nodes[m.Address] == nil {
			n := newNode(m.Address, d.cfg)
			d.nodes[m.Address] = n
			d.startProbeLocked(n, key)
		}
	}
	for address, n := range d.nodes {
		if !slices.Contains(wanted, address) {
			delete(d.nodes, address)
			n.transport.CloseIdleConnections()
		}
	}
}

// learnMembers is for a report that did not come from a probe.
func (d *directory) learnMembers(r report, key apiKey) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.origin.admits(r.origin) {
		d.learnMembersLocked(r, key)
	}
}

// failed records that a request to a node has failed. The next request probes that node again.
func (d *directory) failed(n *node, cause error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n.probedAt = time.Time{}
	d.failedLocked(n, cause)
}

func (d *directory) failedLocked(n *node, cause error) {
	n.respondedAt = time.Time{}
	d.logLocked(n, cause)
}

// logLocked logs why a node cannot be used, unless that was logged before.
func (d *directory) logLocked(n *node, cause error) {
	if cause.Error() != n.logged && time.Since(n.loggedAt) >= logInterval && d.ctx.Err() == nil {
		n.logged, n.loggedAt = cause.Error(), time.Now()
		d.cfg.Logger.Warn("cannot use a node", "address", n.address, "cause", cause)
	}
}

func (d *directory) cluster() origin {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.origin
}

// admits reports whether a response to r comes from the gateway's cluster. The nodes of a new cluster
// learn its ID at slightly different times, so the vote may need a moment.
func (d *directory) admits(r *http.Request, o origin) bool {
	deadline := time.Now().Add(silentAfter)
	for !o.isUnknown() && d.cluster().isUnknown() && time.Now().Before(deadline) {
		d.probeAll(keyOf(r))
		time.Sleep(probeInterval / 10)
	}
	return d.cluster().admits(o)
}

// member returns the first member that matches, or nil.
func (d *directory) member(matches func(wire.Node) bool) *node {
	d.mu.Lock()
	defer d.mu.Unlock()
	if i := slices.IndexFunc(d.members, matches); i >= 0 {
		return d.nodes[d.members[i].Address]
	}
	return nil
}
