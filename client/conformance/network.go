package conformance

import (
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"leasehold/internal/process"
	"leasehold/internal/story"
)

// network connects one driver to the nodes, through one proxy for each node.
//
// The trial's goroutine changes the rule, and each HTTP request has a goroutine that consults it.
// The rule is called under the mutex, so it may keep state in variables that nothing else uses.
// If the rule changes while a request is in flight, the old rule has applied to the request, and
// the new rule applies to its response.
type network struct {
	t        *trial
	story    *story.Story
	proxies  []*proxy
	upstream *http.Transport
	// rewrite replaces each node's address with the address of its proxy, so that the client
	// cannot bypass the network by following a redirect or by discovering the members.
	rewrite *strings.Replacer
	dials   atomic.Int64 // number of connections that the proxies have accepted

	mu       sync.Mutex // guards the fields below, and the outcome of each request
	rule     rule
	requests []*request
	faults   int           // how often the current rule has interfered
	healed   chan struct{} // closed by heal
}

// A rule decides the fate of a request. It is called before the request is forwarded, with the
// status 0, and again with the status of the node's response.
type rule func(request) fate

// fate says what happens to a request or to its response. The zero value lets it pass.
type fate struct {
	// swallow discards it, and leaves the connection open.
	swallow bool
	// delay postpones it, or postpones the drop.
	delay time.Duration
	// gate, if it is not nil, postpones it or its fate until the channel is closed.
	gate <-chan struct{}
	// drop discards it, and closes the connection.
	drop bool
	// status, if it is not 0, makes the proxy itself respond with this status and body.
	status int
	body   string
	// location is the Location header of that response.
	location string
	// overloaded adds the headers of an overloaded node to that response.
	overloaded bool
	// cutEntry ends a stream of events in the middle of the first entry that has several events.
	cutEntry bool
}

// maxRequests limits the memory that a client can use up by sending requests in a tight loop.
const maxRequests = 20_000

func (t *trial) newNetwork(nodes []*node) *network {
	n := &network{t: t, story: t.story, upstream: &http.Transport{DisableKeepAlives: true, DisableCompression: true}, healed: make(chan struct{})}
	var pairs []string
	for _, target := range nodes {
		p := n.newProxy(func() *node { return target })
		n.proxies = append(n.proxies, p)
		t.cluster.proxies[target] = append(t.cluster.proxies[target], p)
		pairs = append(pairs, target.Address, p.address)
	}
	n.rewrite = strings.NewReplacer(pairs...)
	for _, p := range n.proxies {
		p.serve()
	}
	return n
}

func (n *network) newProxy(choose func() *node) *proxy {
	l, err := process.Listen()
	n.t.must(err, "choose a port for a proxy")
	p := &proxy{network: n, choose: choose, address: l.Addr().String(), listener: l}
	n.t.onCleanup(p.close)
	return p
}

// servers returns the value of LEASEHOLD_SERVER for a client that uses this network.
func (n *network) servers() string {
	var addresses []string
	for _, p := range n.proxies {
		addresses = append(addresses, p.address)
	}
	return strings.Join(addresses, ",")
}

// inject replaces the rule. The description is for the story.
func (n *network) inject(description string, r rule) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.story.Notef("fault", "%s", description)
	n.rule, n.faults = r, 0
}

// cutOff swallows everything from now on.
func (n *network) cutOff() {
	n.t.record(Incident{Kind: CutOff})
	n.inject("the client is cut off from all nodes", func(request) fate { return fate{swallow: true} })
}

// heal removes the rule, and closes the connections on which something was swallowed.
func (n *network) heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.story.Notef("fault", "the network works again")
	n.t.record(Incident{Kind: Healed})
	n.rule = nil
	close(n.healed)
	n.healed = make(chan struct{})
}

// once returns a rule that applies f to the first request or response that matches.
func once(matches func(request) bool, f fate) rule {
	used := false
	return func(r request) fate {
		if used || !matches(r) {
			return fate{}
		}
		used = true
		return f
	}
}

// decide records a request, or the status of its response, and applies the rule.
func (n *network) decide(r *request, status int) (_ fate, healed <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if r.status = status; status != 0 {
		r.responded = time.Now()
	} else if len(n.requests) < maxRequests {
		n.requests = append(n.requests, r)
	}
	var f fate
	if n.rule != nil {
		f = n.rule(*r)
	}
	if f != (fate{}) {
		r.fate = f
		n.faults++
	}
	return f, n.healed
}

// finish records the end of a request. Only the first call for a request has an effect.
func (n *network) finish(r *request, answered bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if r.ended == 0 {
		r.ended, r.answered = n.story.Elapsed(), answered
	}
}

// interfered reports whether the current rule has affected a request or a response.
func (n *network) interfered() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.faults > 0
}

// all returns the requests in the order of their arrival.
func (n *network) all() []request {
	n.mu.Lock()
	defer n.mu.Unlock()
	var all []request
	for _, r := range n.requests {
		all = append(all, *r)
	}
	return all
}

// sent returns the requests for an operation.
func (n *network) sent(op string) []request {
	return slices.DeleteFunc(n.all(), func(r request) bool { return r.op != op })
}

// sentSince returns the requests for an operation that arrived after a time.
func (n *network) sentSince(op string, since time.Time) []request {
	return slices.DeleteFunc(n.sent(op), func(r request) bool { return !r.at.After(since) })
}
