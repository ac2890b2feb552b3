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
	unbatchedFor = time.Minute
	// maxSharedBody bounds the body of a call that shares its request. Every valid one is smaller,
	// and a larger one must not have others refused with it.
	maxBatchCallSize = 30 << 10
)

// collector gathers the calls to one URL.
type batcher struct {
	api    *API
	server string // base URL
	target string // URL of its batches

	mu             sync.Mutex // guards what follows
	busy           bool       // calls are being gathered, or a request keeps others waiting
	crowded        bool       // there were several calls the last time
	waiting        []*batchCall
	unbatchedUntil time.Time // until then the server gets single calls
	// Of the request that blocks others: since when, what ends that, and a timer for it if any wait.
	blockedAt time.Time
	unblock   func()
	timer     *time.Timer
}

// sharedCall is a call that may share its request with others.
type batchCall struct {
	request request
	batch   *batchRequest // nil until it is sent, and if it is sent alone
	turn    chan turn     // has room for one
}

// turn ends the wait of a call. Either it has the outcome, or the caller sends the call alone and
// then calls sent.
type turn struct {
	outcome *outcome
	sent    func()
}

// sharedRequest is a request with several calls.
type batchRequest struct {
	calls   []*batchCall
	callers int // of them, those whose callers have not left; guarded by the collector's mutex
	cancel  context.CancelFunc
}

// collectorFor returns the collector of a call to a URL, nil if it must go alone.
func (api *API) batcherFor(server, target string, r request) *batcher {
	query, ok := strings.CutPrefix(target, server+r.path)
	// A server responds with 504 to an acquire in a batch if the same request is already in the
	// queue of the lease. Only a request that is sent alone gets the real outcome.
	if r.batchKey == "" || r.got504 || !ok || len(r.body) > maxBatchCallSize || r.unrenewedSince != 0 {
		return nil
	}
	target = server + batchPath + query
	api.mu.Lock()
	c := api.batchers[target]
	if c == nil {
		c = &batcher{api: api, server: server, target: target}
		api.batchers[target] = c
	}
	api.mu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Now().Before(c.unbatchedUntil) {
		return nil
	}
	return c
}

// exchange is [API.exchange] for a call that may share its request.
func (c *batcher) submit(ctx context.Context, target string, r request) outcome {
	r.cluster = cmp.Or(r.cluster, c.api.pin.clusterID())
	call := &batchCall{request: r, turn: make(chan turn, 1)}
	c.mu.Lock()
	c.waiting = append(c.waiting, call)
	first := !c.busy
	c.busy = true
	c.limitBlockingLocked()
	c.mu.Unlock()
	if first {
		c.flush()
	}
	select {
	case t := <-call.turn:
		if t.sent == nil {
			c.leave(call)
			return *t.outcome
		}
		defer t.sent()
		return c.api.exchange(ctx, c.server, target, r)
	case <-ctx.Done():
	}
	if c.leave(call) {
		return lostResponse(c.server, r, ctx.Err())
	}
	return outcome{verdict: noEffect, err: unreachable(c.server, ctx.Err())}
}

// leave takes out a call that has its outcome or whose context has ended, and reports whether it
// may have been sent.
func (c *batcher) leave(call *batchCall) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := call.batch; s != nil {
		if s.callers--; s.callers == 0 {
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
func (c *batcher) flush() {
	c.gather()
	c.mu.Lock()
	defer c.mu.Unlock()
	calls := c.takeLocked()
	c.crowded = len(calls) > 1
	for len(c.waiting) > 0 { // no more calls fit into this request, so those behind it need not wait
		c.sendLocked(calls, func() {})
		calls = c.takeLocked()
	}
	if len(calls) == 0 { // they have left
		c.busy = false
		return
	}
	c.sendLocked(calls, c.blockLocked())
}

// dispatchLocked sends calls in one request. end is called when the request has ended.
func (c *batcher) sendLocked(calls []*batchCall, end func()) {
	if len(calls) == 1 {
		calls[0].turn <- turn{sent: end}
		return
	}
	ctx, cancel := context.WithCancel(context.Background()) // the request belongs to no single caller
	s := &batchRequest{calls: calls, callers: len(calls), cancel: cancel}
	for _, call := range calls {
		call.batch = s
	}
	go c.send(ctx, s, end)
}

// gather lets other goroutines run until they bring no more calls: an answer wakes many at
// once, whose next calls should share a request. A caller who was alone the last time does
// not wait for others.
func (c *batcher) gather() {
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
func (c *batcher) takeLocked() []*batchCall {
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
func (c *batcher) blockLocked() (end func()) {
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
			go c.flush()
		}
	})
	return c.unblock
}

// boundLocked bounds how long the request under way blocks the calls behind it. As long as there
// are none, no timer wakes the program.
func (c *batcher) limitBlockingLocked() {
	if c.unblock != nil && c.timer == nil {
		c.timer = time.AfterFunc(time.Until(c.blockedAt.Add(maxBlocking)), c.unblock)
	}
}

// send makes a request with several calls, and gives each its outcome.
func (c *batcher) send(ctx context.Context, s *batchRequest, end func()) {
	defer s.cancel()
	defer end()
	o := c.api.exchange(ctx, c.server, c.target, encodeBatch(s.calls))
	if o.err == nil && o.status >= 400 && o.status <= 499 && o.status != http.StatusTooManyRequests {
		// It does not know the call, or a proxy does not, or something is wrong with one of
		// them, for which the others should not suffer. Nothing happened.
		c.mu.Lock()
		c.unbatchedUntil = time.Now().Add(unbatchedFor)
		c.mu.Unlock()
		for _, call := range s.calls {
			call.turn <- turn{sent: func() {}}
		}
		return
	}
	each := o.split(s.calls)
	for i, call := range s.calls {
		call.turn <- turn{outcome: &each[i]}
	}
	<-ctx.Done() // all callers have woken, so their next calls can share a request again
}

// batchPath is that of a request with several calls.
const batchPath = "/v1/batch"

// size is the number of bytes that a call takes in a batch.
func (r request) size() int { return len(r.batchKey) + len(r.body) + len(`{"":},`) }

func encodeBatch(calls []*batchCall) request {
	size := len(`{"calls":[]}`)
	for _, call := range calls {
		size += call.request.size()
	}
	body := append(make([]byte, 0, size), `{"calls":[`...)
	for i, call := range calls {
		if i > 0 {
			body = append(body, ',')
		}
		body = append(append(body, `{"`...), call.request.batchKey...)
		body = append(append(append(body, `":`...), call.request.body...), '}')
	}
	return request{method: http.MethodPost, path: batchPath, cluster: calls[0].request.cluster, body: append(body, `]}`...)}
}

// divide makes of the outcome of a batch what each of its calls would have got alone.
func (o outcome) split(calls []*batchCall) []outcome {
	each := make([]outcome, len(calls))
	var results []batchResult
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
			each[i].response = o.response.forCall(call.request, results[i])
		}
	}
	return each
}

// part is the answer to one call of a batch. Without a value it keeps the body of the whole,
// which fits no call.
func (a response) forCall(r request, one batchResult) response {
	switch {
	case one.Problem != nil:
		var p wire.Problem
		_ = json.Unmarshal(one.Problem, &p) // the judge will see what is no problem
		a.status, a.body = p.Status, one.Problem
		if p.Status == http.StatusTemporaryRedirect && p.Leader != nil {
			a.location = "//" + escapeZone(p.Leader.Address) + r.path // with the scheme of this server
		}
	case r.batchKey == "acquire" && one.Acquire != nil:
		a.value = *one.Acquire
	case r.batchKey == "renew" && one.Renew != nil:
		a.value = *one.Renew
	case r.batchKey == "release" && one.Release != nil:
		a.value = *one.Release
	}
	return a
}

// result is one of a batch. Its problem is left to the judge.
type batchResult struct {
	wire.BatchResult
	Problem json.RawMessage `json:"problem"`
}

// decodeResults returns the results in the answer to a batch, nil if it is something else.
//
// All its callers wait for this, so the usual answer is read without reflection. Any other is left
// to encoding/json: a newer server may send fields that are not known here.
func decodeResults(body []byte, calls int) []batchResult {
	if results, err := readResults(body, calls); err == nil {
		return results
	}
	return unmarshalResults(body)
}

func unmarshalResults(body []byte) []batchResult {
	var batch struct {
		Results []batchResult `json:"results"`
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
func readResults(body []byte, calls int) ([]batchResult, error) {
	results := make([]batchResult, 0, calls)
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
			results = append(results, batchResult{})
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
	maxRenewals   = lease.MaxRenewals
	maxBatchBytes = 60 << 10
)
