package client

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/internal/serveraddr"
)

// Concurrent calls to one server are sent together in one HTTP request, a batch, which makes each
// call much cheaper. The calls share only the round trip. Each call still has its own retries,
// hedging, redirects and response.
//
//	        a call arrives
//	idle ─────────────────▶ gather ──▶ request in flight; new calls wait
//	  ▲                       ▲                   │
//	  │                       │                   │ all calls have responses, or maxBlocking has passed
//	  │                       └── calls wait ─────┤
//	  └────────────────────────── no call waits ──┘
//
// All gathered calls are sent immediately, in several requests if they do not fit into one. No call
// therefore waits longer than maxBlocking, however many calls are ahead of it.
//
// If only one call was gathered, its own goroutine sends it as an ordinary request. When the
// context of a call ends, the outcome depends on the state of the call:
//
//	waiting                    no effect
//	gathered alone, not sent   no effect, and the next calls may be sent
//	in a batch in flight       unknown; the request is cancelled when all its calls have ended
const (
	// maxBlocking is how long a request without a response blocks the calls behind it. A renewal
	// may be among those calls.
	maxBlocking = 50 * time.Millisecond
	// unbatchedFor is how long a server that has refused a batch receives single calls. After that
	// the client tries batches again, because the refusal may have been caused by one invalid call.
	unbatchedFor = time.Minute
	// maxBatchCallSize limits the body of a call in a batch. Every valid call is smaller, and a
	// larger call must not cause the rest of a batch to be refused.
	maxBatchCallSize = 30 << 10
)

// maxBatchBytes keeps the body of a batch or a renew-many request below the server's limit of 64
// KiB.
const maxBatchBytes = 60 << 10

// batcher gathers the calls to one URL into batches.
type batcher struct {
	api    *API
	server string // base URL
	target string // URL to which batches are sent

	mu             sync.Mutex // guards the fields below
	busy           bool       // calls are being gathered, or a request in flight blocks new calls
	crowded        bool       // more than one call was gathered last time
	waiting        []*batchCall
	unbatchedUntil time.Time // until this time, the server receives single calls
	// These fields describe the request that blocks new calls: when it was sent, the function that
	// ends the blocking, and a timer that calls this function if any call is waiting.
	blockedAt time.Time
	unblock   func()
	timer     *time.Timer
}

// batchCall is a call that may be sent in a batch.
type batchCall struct {
	request request
	batch   *batchRequest // nil until the call is sent, and nil if it is sent alone
	turn    chan turn     // has a buffer of one
}

// turn is the message that wakes a waiting call. If sent is nil, outcome is the result of the call.
// Otherwise the caller must send the call alone, and call sent when that request has ended.
type turn struct {
	outcome *outcome
	sent    func()
}

// batchRequest is an HTTP request that carries several calls.
type batchRequest struct {
	calls   []*batchCall
	callers int // number of calls whose callers still wait; guarded by the batcher's mutex
	cancel  context.CancelFunc
}

// batcherFor returns the batcher for a call to a URL, or nil if the call must be sent alone.
func (api *API) batcherFor(server, target string, r request) *batcher {
	query, ok := strings.CutPrefix(target, server+r.path)
	// A server responds with 504 to an acquire in a batch if the same request is already in the
	// queue of the lease. Only a request that is sent alone gets the real outcome.
	if r.batchKey == "" || r.got504 || !ok || len(r.body) > maxBatchCallSize || r.unrenewedSince != 0 {
		return nil
	}
	target = server + batchPath + query
	api.mu.Lock()
	b := api.batchers[target]
	if b == nil {
		b = &batcher{api: api, server: server, target: target}
		api.batchers[target] = b
	}
	api.mu.Unlock()
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Now().Before(b.unbatchedUntil) {
		return nil
	}
	return b
}

// submit wraps [API.exchange] for a call that may be sent in a batch.
func (b *batcher) submit(ctx context.Context, target string, r request) outcome {
	r.cluster = cmp.Or(r.cluster, b.api.pin.clusterID())
	call := &batchCall{request: r, turn: make(chan turn, 1)}
	b.mu.Lock()
	b.waiting = append(b.waiting, call)
	first := !b.busy
	b.busy = true
	b.limitBlockingLocked()
	b.mu.Unlock()
	if first {
		b.flush()
	}
	select {
	case t := <-call.turn:
		if t.sent == nil {
			b.leave(call)
			return *t.outcome
		}
		defer t.sent()
		return b.api.exchange(ctx, b.server, target, r)
	case <-ctx.Done():
	}
	if b.leave(call) {
		return lostResponse(b.server, r, ctx.Err())
	}
	return outcome{verdict: noEffect, err: unreachable(b.server, ctx.Err())}
}

// leave removes a call that has its outcome or whose context has ended, and reports whether the
// call may have been sent.
func (b *batcher) leave(call *batchCall) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s := call.batch; s != nil {
		if s.callers--; s.callers == 0 {
			s.cancel()
		}
		return true
	}
	if i := slices.Index(b.waiting, call); i >= 0 {
		b.waiting = slices.Delete(b.waiting, i, i+1)
	} else {
		t := <-call.turn // does not block, because the turn was sent with the mutex held
		go t.sent()
	}
	return false
}

// flush sends the waiting calls. The caller has set busy, so no other flush runs concurrently.
func (b *batcher) flush() {
	b.gather()
	b.mu.Lock()
	defer b.mu.Unlock()
	calls := b.takeLocked()
	b.crowded = len(calls) > 1
	for len(b.waiting) > 0 { // this request is full, so the calls behind it need not wait
		b.sendLocked(calls, func() {})
		calls = b.takeLocked()
	}
	if len(calls) == 0 { // the contexts of all calls have ended
		b.busy = false
		return
	}
	b.sendLocked(calls, b.blockLocked())
}

// sendLocked sends calls in one request. end is called when the request has ended.
func (b *batcher) sendLocked(calls []*batchCall, end func()) {
	if len(calls) == 1 {
		calls[0].turn <- turn{sent: end}
		return
	}
	ctx, cancel := context.WithCancel(context.Background()) // the request belongs to no single caller
	s := &batchRequest{calls: calls, callers: len(calls), cancel: cancel}
	for _, call := range calls {
		call.batch = s
	}
	go b.send(ctx, s, end)
}

// gather yields to other goroutines until no more calls arrive. The response to a batch wakes many
// goroutines together, and their next calls should share a request again. A caller that was alone
// the last time does not wait for others.
func (b *batcher) gather() {
	for quiet, before := 0, 0; quiet < 3; quiet++ {
		b.mu.Lock()
		now, crowded := len(b.waiting), b.crowded || len(b.waiting) > 1
		b.mu.Unlock()
		if !crowded || now >= wire.MaxCalls {
			return
		}
		if now > before {
			quiet, before = -1, now
		}
		runtime.Gosched()
	}
}

// takeLocked removes as many waiting calls as fit into one request, in order of arrival. A request
// names one cluster, so all of its calls must be for that cluster.
func (b *batcher) takeLocked() []*batchCall {
	n, size := 0, 0
	for n < min(len(b.waiting), wire.MaxCalls) {
		if size += b.waiting[n].request.size(); size > maxBatchBytes || b.waiting[n].request.cluster != b.waiting[0].request.cluster {
			break
		}
		n++
	}
	calls := slices.Clone(b.waiting[:n])
	b.waiting = slices.Delete(b.waiting, 0, n)
	return calls
}

// blockLocked makes new calls wait for the request that is about to be sent. They are flushed when
// end is called after the response, or after maxBlocking.
func (b *batcher) blockLocked() (end func()) {
	b.blockedAt = time.Now()
	b.unblock = sync.OnceFunc(func() {
		b.mu.Lock()
		b.unblock = nil
		if b.timer != nil {
			b.timer.Stop()
			b.timer = nil
		}
		b.busy = len(b.waiting) > 0
		more := b.busy
		b.mu.Unlock()
		if more {
			go b.flush()
		}
	})
	return b.unblock
}

// limitBlockingLocked starts the timer that limits how long the request in flight blocks new calls.
// It is called only when a call arrives, so no timer wakes the program while no call is waiting.
func (b *batcher) limitBlockingLocked() {
	if b.unblock != nil && b.timer == nil {
		b.timer = time.AfterFunc(time.Until(b.blockedAt.Add(maxBlocking)), b.unblock)
	}
}

// send sends a batch, and delivers the outcome of each call.
func (b *batcher) send(ctx context.Context, s *batchRequest, end func()) {
	defer s.cancel()
	defer end()
	o := b.api.exchange(ctx, b.server, b.target, encodeBatch(s.calls))
	if o.err == nil && o.status >= 400 && o.status <= 499 && o.status != http.StatusTooManyRequests {
		// The server or a proxy does not support batches, or one call is invalid and must not make
		// the others fail. The batch had no effect, so each call is sent alone.
		b.mu.Lock()
		b.unbatchedUntil = time.Now().Add(unbatchedFor)
		b.mu.Unlock()
		if b.api.servers.isGiven(b.server) || o.isFromNode() && !o.rejectsClient() {
			for _, call := range s.calls {
				call.turn <- turn{sent: func() {}}
			}
			return
		}
		// The address has lost the key, so the calls must reach it through a redirect or after a verification.
		o = outcome{verdict: noEffect, err: unreachable(b.server, fmt.Errorf("a batch was refused with the status %d", o.status))}
	}
	each := o.split(s.calls)
	for i, call := range s.calls {
		call.turn <- turn{outcome: &each[i]}
	}
	<-ctx.Done() // wait until all callers have woken, so that their next calls can share a batch
}

// batchPath is the URL path of a batch.
const batchPath = "/v1/batch"

// size returns the number of bytes that a call takes in a batch.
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

// split turns the outcome of a batch into the outcome that each call would have had alone.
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
			each[i].err = new(*o.err) // a copy, because each call adds its own request ID
		case len(results) != len(calls): // the response applies to all calls alike, or matches none
			each[i].location = strings.Replace(o.location, batchPath, call.request.path, 1)
		default:
			each[i].response = o.response.forCall(call.request, results[i])
		}
	}
	return each
}

// forCall returns the response to one call of a batch. If the result has neither an error
// ([wire.Problem]) nor the expected value, the response keeps the body of the whole batch, which
// matches no call.
func (res response) forCall(r request, one batchResult) response {
	switch {
	case one.Problem != nil:
		var p wire.Problem
		_ = json.Unmarshal(one.Problem, &p) // classify detects a malformed problem
		res.status, res.body = p.Status, one.Problem
		if res.gateway {
			res.location = r.path // after a redirect, the gateway finds the new leader
		} else if p.Status == http.StatusTemporaryRedirect && p.Leader != nil {
			res.location = "//" + serveraddr.EscapeZone(p.Leader.Address) + r.path // keeps the scheme of this server
		}
	case r.batchKey == "acquire" && one.Acquire != nil:
		res.value = *one.Acquire
	case r.batchKey == "renew" && one.Renew != nil:
		res.value = *one.Renew
	case r.batchKey == "release" && one.Release != nil:
		res.value = *one.Release
	}
	return res
}

// batchResult is the result of one call in a batch. Its problem stays undecoded for
// [response.classify].
type batchResult struct {
	wire.BatchResult
	Problem jsontext.Value `json:"problem"`
}

// decodeResults returns the results in the response to a batch, or nil if body is not such a
// response. It ignores unknown fields, which a newer server may send.
func decodeResults(body []byte, calls int) []batchResult {
	var batch struct {
		Results []batchResult `json:"results"`
	}
	batch.Results = make([]batchResult, 0, calls)
	if json.Unmarshal(body, &batch) != nil {
		return nil
	}
	return batch.Results
}
