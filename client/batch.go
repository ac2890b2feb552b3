package client

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/lease"
	"leasehold/strictjson"
)

// Calls that are made at the same time go to a server in one request, which is what makes
// many of them cheap. Only the way to the server and back is shared. Each call has its own
// retries, hedging and redirects, and its own answer.
//
//	        a call comes
//	idle ───────────────▶ gather ──▶ request under way; calls that come meanwhile wait
//	  ▲                     ▲                   │
//	  │                     │                   │ all have their answers, or maxBlocking has passed
//	  │                     └── some wait ──────┤
//	  └──────────────────────── none waits ─────┘
//
// All calls that have been gathered are sent immediately, in several requests if one is too small.
// So no call waits longer than maxBlocking, however many are ahead of it.
//
// A call that is gathered alone is sent as if there were no collector, by its own goroutine.
// What it means if the context of a call ends:
//
//	while it waits             nothing happened
//	gathered alone, not sent   nothing happened, and the next may go
//	in a request under way     the outcome is unknown; with the last such call the request ends
const (
	// maxBlocking is how long a request without an answer blocks the calls behind it. A renewal
	// may be among them.
	maxBlocking = 50 * time.Millisecond
	// singleFor is how long a server that has refused a batch gets single calls. A newer version
	// may take its place, so batches are tried again after that.
	singleFor = time.Minute
	// maxSharedBody bounds the body of a call that shares its request. Every valid one is smaller,
	// and a larger one must not have others refused with it.
	maxSharedBody = 30 << 10
)

// collector gathers the calls to one URL.
type collector struct {
	api    *API
	server string // base URL
	target string // URL of its batches

	mu          sync.Mutex // guards what follows
	busy        bool       // calls are being gathered, or a request keeps others waiting
	crowded     bool       // there were several calls the last time
	waiting     []*sharedCall
	singleUntil time.Time // until then the server gets single calls
	// Of the request that blocks others: since when, what ends that, and a timer for it if any wait.
	blockedAt time.Time
	unblock   func()
	timer     *time.Timer
}

// sharedCall is a call that may share its request with others.
type sharedCall struct {
	request request
	within  *sharedRequest // nil until it is sent, and if it is sent alone
	turn    chan turn      // has room for one
}

// turn ends the wait of a call. Either it has the outcome, or the caller sends the call alone and
// then calls sent.
type turn struct {
	outcome *outcome
	sent    func()
}

// sharedRequest is a request with several calls.
type sharedRequest struct {
	calls  []*sharedCall
	left   int // of them, those whose callers have not left; guarded by the collector's mutex
	cancel context.CancelFunc
}

// collectorFor returns the collector of a call to a URL, nil if it must go alone.
func (api *API) collectorFor(server, target string, r request) *collector {
	query, ok := strings.CutPrefix(target, server+r.path)
	// A server responds with 504 to an acquire in a batch if the same request is already in the
	// queue of the lease. Only a request that is sent alone gets the real outcome.
	if r.call == "" || r.got504 || !ok || len(r.body) > maxSharedBody || r.unrenewedSince != 0 {
		return nil
	}
	target = server + batchPath + query
	api.mu.Lock()
	c := api.collectors[target]
	if c == nil {
		c = &collector{api: api, server: server, target: target}
		api.collectors[target] = c
	}
	api.mu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Now().Before(c.singleUntil) {
		return nil
	}
	return c
}

// exchange is [API.exchange] for a call that may share its request.
func (c *collector) exchange(ctx context.Context, target string, r request) outcome {
	r.cluster = cmp.Or(r.cluster, c.api.home.clusterID())
	call := &sharedCall{request: r, turn: make(chan turn, 1)}
	c.mu.Lock()
	c.waiting = append(c.waiting, call)
	first := !c.busy
	c.busy = true
	c.boundLocked()
	c.mu.Unlock()
	if first {
		c.next()
	}
	select {
	case t := <-call.turn:
		if t.sent == nil {
			c.leave(call)
			return *t.outcome
		}
		defer t.sent()
		return c.api.exchangeAlone(ctx, c.server, target, r)
	case <-ctx.Done():
	}
	if c.leave(call) {
		return lostAnswer(c.server, r, ctx.Err())
	}
	return outcome{verdict: nothing, err: unreachable(c.server, ctx.Err())}
}

// leave takes out a call that has its outcome or whose context has ended, and reports whether it
// may have been sent.
func (c *collector) leave(call *sharedCall) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := call.within; s != nil {
		if s.left--; s.left == 0 {
			s.cancel()
		}
		return true
	}
	if i := slices.Index(c.waiting, call); i >= 0 {
		c.waiting = slices.Delete(c.waiting, i, i+1)
	} else {
		t := <-call.turn // it is there: it was given with the mutex held
		go t.sent()
	}
	return false
}

// next sends the calls that wait. The caller has set busy, so nobody else does so at the time.
func (c *collector) next() {
	c.gather()
	c.mu.Lock()
	defer c.mu.Unlock()
	calls := c.takeLocked()
	c.crowded = len(calls) > 1
	for len(c.waiting) > 0 { // no more calls fit into this request, so those behind it need not wait
		c.dispatchLocked(calls, func() {})
		calls = c.takeLocked()
	}
	if len(calls) == 0 { // they have left
		c.busy = false
		return
	}
	c.dispatchLocked(calls, c.beginLocked())
}

// dispatchLocked sends calls in one request. end is called when the request has ended.
func (c *collector) dispatchLocked(calls []*sharedCall, end func()) {
	if len(calls) == 1 {
		calls[0].turn <- turn{sent: end}
		return
	}
	ctx, cancel := context.WithCancel(context.Background()) // the request belongs to no single caller
	s := &sharedRequest{calls: calls, left: len(calls), cancel: cancel}
	for _, call := range calls {
		call.within = s
	}
	go c.send(ctx, s, end)
}

// gather lets other goroutines run until they bring no more calls: an answer wakes many at
// once, whose next calls should share a request. A caller who was alone the last time does
// not wait for others.
func (c *collector) gather() {
	for quiet, before := 0, 0; quiet < 3; quiet++ {
		c.mu.Lock()
		now, crowded := len(c.waiting), c.crowded || len(c.waiting) > 1
		c.mu.Unlock()
		if !crowded || now >= wire.MaxCalls {
			return
		}
		if now > before {
			quiet, before = -1, now
		}
		runtime.Gosched()
	}
}

// takeLocked takes as many calls as fit into a request, in the order in which they came. A
// request names one cluster, so all of its calls must be for that cluster.
func (c *collector) takeLocked() []*sharedCall {
	n, size := 0, 0
	for n < min(len(c.waiting), wire.MaxCalls) {
		if size += c.waiting[n].request.size(); size > maxBatchBytes || c.waiting[n].request.cluster != c.waiting[0].request.cluster {
			break
		}
		n++
	}
	calls := slices.Clone(c.waiting[:n])
	c.waiting = slices.Delete(c.waiting, 0, n)
	return calls
}

// beginLocked is called when a request is sent, and end when it has been answered. The next
// request is sent then, or after maxBlocking.
func (c *collector) beginLocked() (end func()) {
	c.blockedAt = time.Now()
	c.unblock = sync.OnceFunc(func() {
		c.mu.Lock()
		c.unblock = nil
		if c.timer != nil {
			c.timer.Stop()
			c.timer = nil
		}
		c.busy = len(c.waiting) > 0
		more := c.busy
		c.mu.Unlock()
		if more {
			go c.next()
		}
	})
	return c.unblock
}

// boundLocked bounds how long the request under way blocks the calls behind it. As long as there
// are none, no timer wakes the program.
func (c *collector) boundLocked() {
	if c.unblock != nil && c.timer == nil {
		c.timer = time.AfterFunc(time.Until(c.blockedAt.Add(maxBlocking)), c.unblock)
	}
}

// send makes a request with several calls, and gives each its outcome.
func (c *collector) send(ctx context.Context, s *sharedRequest, end func()) {
	defer s.cancel()
	defer end()
	o := c.api.exchangeAlone(ctx, c.server, c.target, batchOf(s.calls))
	if o.err == nil && o.status >= 400 && o.status <= 499 && o.status != http.StatusTooManyRequests {
		// It does not know the call, or a proxy does not, or something is wrong with one of
		// them, for which the others should not suffer. Nothing happened.
		c.mu.Lock()
		c.singleUntil = time.Now().Add(singleFor)
		c.mu.Unlock()
		for _, call := range s.calls {
			call.turn <- turn{sent: func() {}}
		}
		return
	}
	each := o.divide(s.calls)
	for i, call := range s.calls {
		call.turn <- turn{outcome: &each[i]}
	}
	<-ctx.Done() // all callers have woken, so their next calls can share a request again
}

// batchPath is that of a request with several calls.
const batchPath = "/v1/batch"

// size is the number of bytes that a call takes in a batch.
func (r request) size() int { return len(r.call) + len(r.body) + len(`{"":},`) }

func batchOf(calls []*sharedCall) request {
	size := len(`{"calls":[]}`)
	for _, call := range calls {
		size += call.request.size()
	}
	body := append(make([]byte, 0, size), `{"calls":[`...)
	for i, call := range calls {
		if i > 0 {
			body = append(body, ',')
		}
		body = append(append(body, `{"`...), call.request.call...)
		body = append(append(append(body, `":`...), call.request.body...), '}')
	}
	return request{method: http.MethodPost, path: batchPath, cluster: calls[0].request.cluster, body: append(body, `]}`...)}
}

// divide makes of the outcome of a batch what each of its calls would have got alone.
func (o outcome) divide(calls []*sharedCall) []outcome {
	each := make([]outcome, len(calls))
	var results []result
	if o.err == nil && o.status == http.StatusOK {
		results = decodeResults(o.body, len(calls))
	}
	for i, call := range calls {
		each[i] = o
		switch {
		case o.err != nil:
			each[i].err = new(*o.err) // a copy, which gets the request id of the call
		case len(results) != len(calls): // it tells each call the same, or does not fit any
			each[i].location = strings.Replace(o.location, batchPath, call.request.path, 1)
		default:
			each[i].answer = o.answer.part(call.request, results[i])
		}
	}
	return each
}

// part is the answer to one call of a batch. Without a value it keeps the body of the whole,
// which fits no call.
func (a answer) part(r request, one result) answer {
	switch {
	case one.Problem != nil:
		var p wire.Problem
		_ = json.Unmarshal(one.Problem, &p) // the judge will see what is no problem
		a.status, a.body = p.Status, one.Problem
		if p.Status == http.StatusTemporaryRedirect && p.Leader != nil {
			a.location = "//" + escapeZone(p.Leader.Address) + r.path // with the scheme of this server
		}
	case r.call == "acquire" && one.Acquire != nil:
		a.value = *one.Acquire
	case r.call == "renew" && one.Renew != nil:
		a.value = *one.Renew
	case r.call == "release" && one.Release != nil:
		a.value = *one.Release
	}
	return a
}

// result is one of a batch. Its problem is left to the judge.
type result struct {
	wire.BatchResult
	Problem json.RawMessage `json:"problem"`
}

// decodeResults returns the results in the answer to a batch, nil if it is something else.
//
// All its callers wait for this, so the usual answer is read without reflection. Any other is left
// to encoding/json: a newer server may send fields that are not known here.
func decodeResults(body []byte, calls int) []result {
	if results, err := readResults(body, calls); err == nil {
		return results
	}
	return unmarshalResults(body)
}

func unmarshalResults(body []byte) []result {
	var batch struct {
		Results []result `json:"results"`
	}
	if json.Unmarshal(body, &batch) != nil {
		return nil
	}
	return batch.Results
}

var (
	batchFields   = strictjson.Fields{Names: []string{"results"}, Required: 1}
	resultFields  = strictjson.Fields{Names: []string{"acquire", "renew", "release"}}
	releaseFields = strictjson.Fields{Names: []string{"name", "token", "index", "already"}}
	grantFields   = strictjson.Fields{Names: []string{
		"name", "holder", "token", "ttl_ms", "remaining_ms", "value", "request_id", "replayed", "cluster_id", "term", "index",
	}}
	anyNumber = strictjson.Bounds{Max: math.MaxUint64}
)

// readResults reads the answer to a batch in which every call has succeeded.
func readResults(body []byte, calls int) ([]result, error) {
	results := make([]result, 0, calls)
	err := strictjson.ReadObject(body, batchFields, func(r *strictjson.Reader, _ string) error {
		member := func(call string) (err error) {
			switch one := &results[len(results)-1]; call {
			case "acquire":
				one.Acquire, err = readGrant(r)
			case "renew":
				one.Renew, err = readGrant(r)
			case "release":
				one.Release, err = readRelease(r)
			}
			return err
		}
		return r.Objects(calls, resultFields, func() func(string) error {
			results = append(results, result{})
			return member
		})
	})
	return results, err
}

func readGrant(r *strictjson.Reader) (*wire.Grant, error) {
	g := new(wire.Grant)
	return g, r.Object(grantFields, func(name string) (err error) {
		switch name {
		case "name":
			g.Name, err = r.String()
		case "holder":
			g.Holder, err = r.String()
		case "token":
			g.Token, err = r.Uint(anyNumber)
		case "ttl_ms":
			g.TTLMillis, err = r.Int(0, math.MaxInt64)
		case "remaining_ms":
			g.RemainingMillis, err = r.Int(0, math.MaxInt64)
		case "value":
			g.Value, err = r.String()
		case "request_id":
			g.RequestID, err = r.String()
		case "replayed":
			g.Replayed, err = r.Bool()
		case "cluster_id":
			g.ClusterID, err = r.String()
		case "term":
			g.Term, err = r.Uint(anyNumber)
		case "index":
			g.Index, err = r.Uint(anyNumber)
		}
		return err
	})
}

func readRelease(r *strictjson.Reader) (*wire.Release, error) {
	e := new(wire.Release)
	return e, r.Object(releaseFields, func(name string) (err error) {
		switch name {
		case "name":
			e.Name, err = r.String()
		case "token":
			e.Token, err = r.Uint(anyNumber)
		case "index":
			e.Index, err = r.Uint(anyNumber)
		case "already":
			e.Already, err = r.Bool()
		}
		return err
	})
}

// Bounds of one renew-many: what the API takes, and a body below its 64 KiB.
const (
	maxBatch      = lease.MaxRenewals
	maxBatchBytes = 60 << 10
)
