package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"time"

	"leasehold/httpapi/wire"
)

// A server sends nothing while a request waits in its queue, which looks the same as a paused server or
// a dead connection. The client therefore checks the health of a server while requests wait there. A waiting
// request is late only while a check is late. The first check comes sooner than the others, because the
// server may have been paused from the start.
//
// A check uses another connection, which a load balancer may lead to another node. So it is a lookup of a
// waiting request, and the client sends the request again if it is not queued or the term has risen. The
// lookup is a stale read, which every node serves immediately, even under overload.
//
// The waiters at a server share the checks, and take turns at being looked up. Detecting a failure takes at
// most healthInterval + healthTimeout, which is less than the time for which the next leader keeps a position.
const (
	healthInterval = 2 * time.Second
	healthTimeout  = 2 * time.Second
	// queueingTime is the longest time that a leader needs to queue a request or to refuse it.
	queueingTime = 2 * time.Second
)

var (
	errUnhealthy = errors.New("the server has stopped responding")
	errInDoubt   = errors.New("the request no longer seems to wait at the leader")
)

// healthCheck is one request that checks a server, for all requests that wait there.
type healthCheck struct {
	begun time.Time
	next  time.Time // when the next check is due
	done  chan struct{}

	// These fields are set before done is closed.
	passed      bool
	isAnonymous bool     // a proxy or a stranger has responded, at an address that is not given
	term        uint64   // 0 unless the server has served the lookup
	missing     *request // the request that was looked up, if it is not queued
}

// monitor returns errUnhealthy or errInDoubt as the checks of a server require, or nil when ctx ends.
func (api *API) monitor(ctx context.Context, server string, r request) error {
	defer api.addWaiter(server, &r)()
	sent := time.Now()
	since, term := sent, uint64(0)
	r.waitState.lateAt.Store(new(sent.Add(hedgeAfter + minQueryPause)))
	for due := sent.Add(hedgeAfter); sleep(ctx, time.Until(due)); {
		check := api.joinHealthCheck(server, since)
		select {
		case <-check.done:
		case <-ctx.Done():
			return nil
		}
		switch {
		case !check.passed:
			return errUnhealthy
		case term != 0 && check.term > term:
			return errInDoubt
		case check.missing == &r && check.begun.Sub(sent) >= queueingTime:
			return errInDoubt
		}
		since, due, term = check.begun, check.next, max(term, check.term)
		if !check.isAnonymous { // otherwise the request stays open, but is late, so the call looks for the leader
			r.waitState.lateAt.Store(new(since.Add(healthInterval + hedgeAfter)))
		}
	}
	return nil
}

// addWaiter lets a request take turns at the lookups of a server, until remove is called.
func (api *API) addWaiter(server string, r *request) (remove func()) {
	api.mu.Lock()
	defer api.mu.Unlock()
	l := api.linkLocked(server)
	l.waiters = append(l.waiters, r)
	return func() {
		api.mu.Lock()
		defer api.mu.Unlock()
		l.waiters = slices.DeleteFunc(l.waiters, func(other *request) bool { return other == r })
	}
}

// joinHealthCheck returns the latest check of a server if it began after since, and starts a check otherwise.
func (api *API) joinHealthCheck(server string, since time.Time) *healthCheck {
	api.mu.Lock()
	defer api.mu.Unlock()
	l := api.linkLocked(server)
	if l.health == nil || !l.health.begun.After(since) {
		r := l.waiters[0]
		l.waiters = append(l.waiters[1:], r)
		pause := max(healthInterval/time.Duration(len(l.waiters)), minQueryPause)
		l.health = &healthCheck{begun: time.Now(), next: time.Now().Add(pause), done: make(chan struct{})}
		go api.runHealthCheck(api.shared, server, r, l.health, l.isGateway)
	}
	return l.health
}

// mayBeStranger reports whether a server has lost the key, and its health checks have not found a node since.
func (api *API) mayBeStranger(server string) bool {
	isInUse := api.servers.uses(server)
	api.mu.Lock()
	defer api.mu.Unlock()
	return !isInUse && api.linkLocked(server).isAnonymous
}

// runHealthCheck looks up a waiting request. Any response passes, unless it comes from another cluster. A
// possible stranger gets only the request for /livez, which needs no key.
func (api *API) runHealthCheck(shared context.Context, server string, r *request, check *healthCheck, isGateway bool) {
	defer func() {
		api.mu.Lock()
		defer api.mu.Unlock()
		api.linkLocked(server).isAnonymous = check.isAnonymous
		close(check.done)
	}()
	ctx, cancel := context.WithTimeout(shared, healthTimeout)
	defer cancel()
	lookup := lookupRequest(r.requestID, r.name, url.Values{"consistency": {string(Stale)}})
	var o outcome
	if !api.mayBeStranger(server) {
		o = api.exchange(ctx, server, server+lookup.path, lookup)
	}
	// A proxy may block lookups, and a gateway keeps a wait while its nodes are silent.
	isBlocked := o.err == nil && o.status != http.StatusOK && o.origin.cluster == ""
	if isBlocked || o.err != nil && isGateway {
		ctx, cancel := context.WithTimeout(shared, healthTimeout)
		defer cancel()
		o = api.exchange(ctx, server, server+"/livez", keyless("/livez"))
	}
	check.passed = o.err == nil || shared.Err() != nil // Close does not end a wait
	var known []wire.Request
	if o.status != http.StatusOK || json.Unmarshal(o.body, &known) != nil {
		var live wire.Live // identifies a node whose proxy drops the headers
		_ = json.Unmarshal(o.body, &live)
		isNode := o.isFromNode() || live.Live
		check.isAnonymous = o.err == nil && !isNode && !api.servers.isGiven(server)
		return
	}
	check.term = o.term
	if slices.ContainsFunc(known, func(k wire.Request) bool { return k.State == "queued" }) {
		return
	}
	// A node that is cut off or is catching up may not know the request.
	if api.exchange(ctx, server, server+"/readyz", get("/readyz", nil)).status != http.StatusServiceUnavailable {
		check.missing = r
	}
}
