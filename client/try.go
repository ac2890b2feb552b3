package client

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"time"
)

// try asks one server, and the leader that it names, if it names one. At most
// one redirect is followed: a second one means that leadership is moving, and the call
// asks again in the next round. The context is that of the try, see [API.tryContext].
func (api *API) try(ctx context.Context, server string, r request) outcome {
	o, redirected := api.exchange(ctx, server, server+r.path, r), false
	if o.err == nil && o.status == http.StatusTemporaryRedirect {
		leader, target, ok := o.redirect(server + r.path)
		if !ok {
			return outcome{verdict: answered, err: unexpected(server, o.status, "it names no server to ask instead")}
		}
		if api.key != "" && strings.HasPrefix(server, "https:") && !strings.HasPrefix(leader, "https:") {
			return outcome{verdict: answered, err: unexpected(server, o.status, "it names "+leader+", where the key would go in the clear")}
		}
		api.servers.setLeader(leader)
		server = leader
		o = api.exchange(ctx, server, target, r)
		redirected = true
	}
	if o.err == nil {
		o = o.judge(server, r)
	}
	o.redirected = redirected
	switch {
	case errors.Is(ctx.Err(), context.Canceled): // which tells nothing about the server
	case o.verdict != answered:
		api.servers.failed(server)
	case r.leaderOnly:
		api.servers.leaderAnswered(server)
		if api.leases != nil {
			api.leases.client.learnMembers(server)
		}
	}
	return o
}

// tryContext bounds a try, also by the deadline of the whole call. So a call that is answered at
// the first try needs one context and not two, which is a good part of its cost.
func (api *API) tryContext(ctx context.Context, r request) (context.Context, context.CancelFunc) {
	deadline := time.Now().Add(api.tryTimeout + r.left())
	if r.deadline.Before(deadline) {
		deadline = r.deadline
	}
	return context.WithDeadline(ctx, deadline)
}

// exchange sends the request to a URL and reads the answer, which is not judged yet. Without
// one there is an error, and the verdict says whether the request can have had an effect.
func (api *API) exchange(ctx context.Context, server, target string, r request) outcome {
	if err := ctx.Err(); err != nil { // a shared request would not notice it
		return outcome{verdict: nothing, err: unreachable(server, err)}
	}
	if c := api.collectorFor(server, target, r); c != nil {
		return c.exchange(ctx, target, r)
	}
	return api.exchangeAlone(ctx, server, target, r)
}

// exchangeAlone is exchange by a request of its own.
func (api *API) exchangeAlone(ctx context.Context, server, target string, r request) outcome {
	cluster := ""
	if !r.anyCluster {
		cluster = api.home.clusterID()
	}
	if r.waitBody != nil {
		var stop func()
		ctx, stop = api.whileHealthy(ctx, server)
		defer stop()
	}
	var conn connTrace
	req, err := r.httpRequest(httptrace.WithClientTrace(ctx, conn.trace()), target, cluster)
	if err != nil {
		return outcome{verdict: nothing, err: unreachable(server, err)}
	}
	var a answer
	resp, err := api.send(req)
	if err == nil {
		a, err = readAnswer(resp)
	}
	if err != nil && errors.Is(context.Cause(ctx), errUnhealthy) {
		err = errUnhealthy
	}
	switch {
	case err != nil && conn.neverConnected(err, api.tracesConns):
		return outcome{verdict: nothing, err: unreachable(server, err)}
	case err != nil:
		return lostAnswer(server, r, err)
	}
	if r.anyCluster {
		return outcome{answer: a, verdict: answered}
	}
	if err := api.checkOrigin(ctx, server, a.origin); err != nil {
		// Another life, or an older node of another cluster, may have applied the request. That
		// has no effect at home, but the client may move there before the next attempt.
		if r.notIdempotent && a.status == http.StatusOK {
			return lostAnswer(server, r, errors.New(strings.TrimPrefix(err.Detail, host(server)+": ")))
		}
		return outcome{verdict: nothing, err: err}
	}
	return outcome{answer: a, verdict: answered}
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
