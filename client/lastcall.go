package client

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"
)

// A lease survives a silence only if a renewal is sent between the end of the silence and the
// deadline. Backoff, timeouts and the search for a leader could each use up that time. So the
// renewer makes last calls: renewals at fixed times that are ever closer to the deadline, whatever
// else is in flight. It makes them before two points, because package supervise stops its command a
// quarter of the TTL before the deadline:
//
//	TTL/2              deadline - TTL/4                  deadline
//	──┼──────•──────────•──•┼─────────────•──────────•──•┼──
//	         10 %      2 %  0.4 %         10 %      2 %  0.4 % of the TTL before the point
//
// The closest call suits a cluster that responds quickly, and the earlier calls suit slower ones.
// There are at most six, so that they add little load to a cluster that is merely slow. From the
// first of them on, every renewal goes to all servers concurrently.
//
// The table of survived silences in docs/CLIENT.md follows from these numbers.

// lastCalls returns the times of the last calls of a lease, in ascending order.
func lastCalls(from time.Time, ttl time.Duration) [6]time.Time {
	end := deadline(from, ttl)
	stop := end.Add(-ttl / 4)
	return [...]time.Time{
		stop.Add(-ttl / 10), stop.Add(-ttl / 50), stop.Add(-ttl / 250),
		end.Add(-ttl / 10), end.Add(-ttl / 50), end.Add(-ttl / 250),
	}
}

// lastCallWindow is how much earlier a last call may be made in order to share a request.
func lastCallWindow(ttl time.Duration) time.Duration { return ttl / 1000 }

// nextLastCall returns the time of the first last call after t, or else the deadline.
func nextLastCall(t, from time.Time, ttl time.Duration) time.Time {
	for _, at := range lastCalls(from, ttl) {
		if at.After(t) {
			return at
		}
	}
	return deadline(from, ttl)
}

// isUrgent reports whether the last calls of a lease have begun.
func isUrgent(now, from time.Time, ttl time.Duration) bool {
	return !now.Add(lastCallWindow(ttl)).Before(lastCalls(from, ttl)[0])
}

// broadcast sends a renewal to all servers concurrently, and returns the first response of the
// cluster. One server's refusal of a key, or at a limit, counts only if no other server does better.
func (api *API) broadcast(ctx context.Context, r request) (answer, error) {
	var attempts sync.WaitGroup
	defer attempts.Wait() // no attempt outlives its call
	tryCtx, cancel := api.tryContext(ctx, r)
	defer cancel()
	servers := api.servers.order()
	outcomes := make(chan outcome, len(servers))
	for _, server := range servers {
		attempts.Go(func() { outcomes <- api.tryAmong(tryCtx, server, servers, r) })
	}
	var t tries
	var refused *Error
	for range servers {
		o := <-outcomes
		switch {
		case o.verdict != answered:
			t.add(o)
		case o.err != nil && isLocalRefusal(o.status):
			if o.status == http.StatusForbidden && r.path == "/v1/renew-many" {
				return answer{}, o.err // batch.run then renews each lease separately, which must not wait
			}
			refused = o.err
		case o.err != nil:
			return answer{}, o.err
		default:
			return o.answer, nil
		}
	}
	if refused != nil {
		return answer{}, refused
	}
	return answer{}, t.err(ctx, r)
}

// tryAmong is [API.try] for one server of a broadcast. It follows no redirect to another of these
// servers, which would make the leader commit the renewal once for each follower.
func (api *API) tryAmong(ctx context.Context, server string, servers []string, r request) outcome {
	o := api.exchange(ctx, server, server+r.path, r)
	if o.err != nil {
		return o
	}
	if o.status == http.StatusTemporaryRedirect {
		if leader, _, _ := o.redirect(server + r.path); !slices.Contains(servers, leader) {
			return api.try(ctx, server, r)
		}
	}
	if o = o.judge(server, r); o.verdict == answered && !isLocalRefusal(o.status) {
		api.servers.leaderAnswered(server)
	}
	return o
}

// isLocalRefusal reports whether a status depends on the keys or the load of one server.
func isLocalRefusal(status int) bool {
	return status == http.StatusUnauthorized || status == http.StatusForbidden || status == http.StatusTooManyRequests
}
