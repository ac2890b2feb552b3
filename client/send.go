package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync/atomic"

	"leasehold/httpapi/wire"
)

// Every request, including a snapshot and a watch, takes the path in this file:
//
//	try            follows a redirect, and records who leads and who has failed
//	exchange       lets the request share a batch with others
//	exchangeAlone  checks that the response comes from the client's cluster and life
//	roundTrip      checks that the server may be contacted, adds the key and reads the response

// balancerAttempts is how many requests one round sends to the given servers, in total, while they
// respond with redirects that cannot be followed. A load balancer may pick the leader next time.
const balancerAttempts = 8

// try sends a request to one server, and to the leader that it names. At most one redirect is
// followed: a second one means that leadership is moving, and the call retries in the next round.
// The context is the attempt's, see [API.tryContext].
func (api *API) attempt(ctx context.Context, server string, r request) outcome {
	o, redirected := api.dispatch(ctx, server, server+r.path, r), false
	for sent := 1; o.err == nil && o.status == http.StatusTemporaryRedirect; sent++ {
		leader, target, ok := o.redirectTarget(server + r.path)
		if !ok {
			return outcome{verdict: definitive, err: unexpectedResponse(server, o.status, "it names no server to ask instead")}
		}
		redirected = true
		err := api.servers.checkRedirect(server, leader, *api.key.Load())
		if err == nil {
			api.servers.setLeader(leader)
			server = leader
			o = api.dispatch(ctx, server, target, r)
			break
		}
		if sent >= balancerAttempts/len(api.servers.given) {
			return outcome{verdict: noEffect, err: redirectRefused(server, leader, err), redirected: true}
		}
		o = api.dispatch(ctx, server, server+r.path, r)
	}
	o = o.classified(server, r)
	o.redirected = redirected
	switch {
	case ctx.Err() != nil && !errors.Is(context.Cause(ctx), errAttemptTimeout):
		// The caller has left or has run out of time, which says nothing about the server.
	case o.verdict != definitive:
		api.servers.failed(server)
	case r.leaderOnly:
		api.servers.leaderResponded(server)
		api.discoverMembers(server)
	}
	return o
}

// tryAmong is [API.try] for one server of a broadcast. It follows no redirect to another of these
// servers, which would make the leader commit the renewal once for each follower.
func (api *API) broadcastAttempt(ctx context.Context, server string, servers []string, r request) outcome {
	o := api.dispatch(ctx, server, server+r.path, r)
	if o.err != nil {
		return o
	}
	if o.status == http.StatusTemporaryRedirect {
		if leader, _, _ := o.redirectTarget(server + r.path); !slices.Contains(servers, leader) {
			return api.attempt(ctx, server, r)
		}
	}
	if o = o.classify(server, r); o.verdict == definitive && !isLocalRefusal(o.status) {
		api.servers.leaderResponded(server)
	}
	return o
}

// redirectRefused is the error of an attempt that ended at a follower.
func redirectRefused(server, leader string, why error) *Error {
	return &Error{Server: withoutIP(server), Problem: wire.Problem{
		Status: http.StatusTemporaryRedirect, Code: "not_leader",
		Detail: fmt.Sprintf("%s: the redirect to %s was not followed: %v", host(server), withoutIP(leader), why),
	}}
}

// exchange sends the request to a URL and reads the answer, which is not judged yet. Without
// one there is an error, and the verdict says whether the request can have had an effect.
func (api *API) dispatch(ctx context.Context, server, target string, r request) outcome {
	if err := ctx.Err(); err != nil { // a shared request would not notice it
		return api.notSent(server, err)
	}
	if r.waitState != nil {
		return api.exchangeWaiting(ctx, server, target, r)
	}
	if c := api.batcherFor(server, target, r); c != nil {
		return c.submit(ctx, target, r)
	}
	return api.exchange(ctx, server, target, r)
}

// exchangeAlone is exchange with an HTTP request of its own.
func (api *API) exchange(ctx context.Context, server, target string, r request) outcome {
	if r.anyCluster {
		return api.roundTrip(ctx, server, target, r)
	}
	if err := api.checkRequiredCluster(ctx, server); err != nil {
		return outcome{verdict: noEffect, err: err}
	}
	r.cluster = cmp.Or(r.cluster, api.pin.clusterID())
	o := api.roundTrip(ctx, server, target, r)
	if o.err != nil {
		return o
	}
	if err := api.checkOrigin(ctx, server, o.origin); err != nil {
		o.discard()
		if errors.Is(err, errPinUndecided) { // the server may well be a member
			return lostResponse(server, r, errPinUndecided)
		}
		// Another life, or an older node of another cluster, may have applied the request. That
		// has no effect at home, but the client may move there before the next attempt.
		if r.notIdempotent && o.status == http.StatusOK {
			return lostResponse(server, r, errors.New(strings.TrimPrefix(err.Detail, host(server)+": ")))
		}
		return outcome{verdict: noEffect, err: err}
	}
	return o
}

// roundTrip makes one HTTP request, and accepts the response from any cluster.
func (api *API) roundTrip(ctx context.Context, server, target string, r request) outcome {
	key := *api.key.Load()
	if err := api.servers.checkServer(server, key != "" && !r.serverChosen); err != nil {
		return outcome{verdict: noEffect, err: unreachable(server, err)}
	}
	if r.waitBody != nil {
		var stop func()
		ctx, stop = api.whileHealthy(ctx, server)
		defer stop()
	}
	var conn connTrace
	req, err := r.httpRequest(httptrace.WithClientTrace(ctx, conn.trace()), target, key)
	if err != nil {
		return outcome{verdict: noEffect, err: unreachable(server, err)}
	}
	var a response
	if hc := api.httpClientFor(req); r.stream != nil {
		a, err = r.stream.roundTrip(hc, req)
	} else {
		a, err = readResponse(hc.Do(req))
	}
	if err != nil && errors.Is(context.Cause(ctx), errUnhealthy) {
		err = errUnhealthy
	}
	switch {
	case err != nil && conn.neverConnected(err, api.tracesConns):
		return api.notSent(server, err)
	case err != nil:
		return lostResponse(server, r, err)
	case a.status == http.StatusUnauthorized && key != *api.key.Load():
		return outcome{verdict: noEffect, err: a.classify(server, r).err} // the next attempt has the new key
	}
	return outcome{response: a, verdict: definitive}
}

// httpClientFor returns the HTTP client for the server of a request. If the URL carries an IP
// address in its user part (see [withIP]), httpClientFor removes the address from the request.
func (api *API) httpClientFor(req *http.Request) *http.Client {
	ip := req.URL.User
	if ip == nil {
		return api.http
	}
	req.URL.User = nil
	return api.dialer.clientFor(req.URL.Hostname(), ip.Username())
}

// notSent is the outcome of a request that did not get a connection.
func (api *API) notSent(server string, cause error) outcome {
	if errors.Is(cause, context.DeadlineExceeded) && api.dialer != nil && api.dialer.isWaitingFor(hostname(server)) {
		cause = errLookupPending
	}
	return outcome{verdict: noEffect, err: unreachable(server, cause)}
}

// connTrace records whether a request got a connection at all. Until then nothing has been
// sent.
type connTrace struct{ got atomic.Bool }

func (c *connTrace) trace() *httptrace.ClientTrace {
	return &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { c.got.Store(true) }}
}

// neverConnected reports whether err came before there was a connection. With a transport
// that does not trace its connections nobody knows, and the answer is no.
func (c *connTrace) neverConnected(err error, traced bool) bool {
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "dial" {
		return true
	}
	return traced && !c.got.Load()
}
