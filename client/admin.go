package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/internal/keyrule"
	"leasehold/internal/serveraddr"
)

// Status returns one server's view of itself. The request goes only to that server and is not
// retried.
func (api *API) Status(ctx context.Context, server string) (wire.Status, error) {
	return callServer[wire.Status](ctx, api, server, get("/v1/status", nil))
}

// Cluster returns the members of the cluster, as known to whichever server responds.
func (api *API) Cluster(ctx context.Context) (wire.Cluster, error) {
	return call[wire.Cluster](ctx, api, clusterRequest())
}

func clusterRequest() request {
	r := get("/v1/cluster", nil)
	r.matches = matchJSON(func(c wire.Cluster) bool { return c.Members != nil })
	return r
}

// Log returns at most limit entries of one server's Raft log, starting at index from. If from or
// limit is 0, the server chooses it. If server is empty, any server may respond.
func (api *API) Log(ctx context.Context, server string, from uint64, limit int) (wire.Log, error) {
	query := url.Values{}
	if from != 0 {
		query.Set("from", strconv.FormatUint(from, 10))
	}
	if limit != 0 {
		query.Set("limit", strconv.Itoa(limit))
	}
	r := get("/v1/log", query)
	r.matches = matchJSON(func(l wire.Log) bool { return l.Entries != nil })
	return callServerOrAny[wire.Log](ctx, api, server, r)
}

// Version returns the version that one server runs. If server is empty, any server may respond.
func (api *API) Version(ctx context.Context, server string) (wire.Version, error) {
	r := get("/version", nil)
	r.matches = matchJSON(func(v wire.Version) bool { return v.Version != "" })
	return callServerOrAny[wire.Version](ctx, api, server, r)
}

// membersTimeout is how long Members waits for each node. A paused node would otherwise delay the
// result, and may wrongly believe that it is still the leader.
const membersTimeout = time.Second

// Members returns the members of the cluster as the leader sees them. While there is no leader, it
// returns the view of another server.
func (api *API) Members(ctx context.Context) (wire.Cluster, error) {
	api.awaitGiven(ctx)
	var mu sync.Mutex // guards latest and source
	var latest wire.Status
	var source string // the server that sent latest
	statusCtx, cancel := context.WithTimeout(ctx, membersTimeout)
	defer cancel()
	inParallel(16, api.servers.order(), func(server string) {
		s, err := sendOnce[wire.Status](statusCtx, api, server, get("/v1/status", nil), membersTimeout)
		mu.Lock()
		defer mu.Unlock()
		if err == nil && s.Leader != nil && (s.Term > latest.Term || s.Term == latest.Term && latest.Role != "leader") {
			latest, source = s, server
		}
	})
	var best []string // the leader, then the server with the newest status
	if latest.Leader != nil {
		if _, routed := api.servers.routeTo(latest.Leader.Address); latest.Role != "leader" && !routed {
			best = append(best, baseURL(api.servers.scheme, latest.Leader.Address))
		}
		best = append(best, source)
	}
	for _, server := range best {
		if c, err := sendOnce[wire.Cluster](ctx, api, server, clusterRequest(), membersTimeout); err == nil {
			return c, nil
		}
	}
	return api.Cluster(ctx)
}

// RemoveNode permanently removes a member from the cluster. The server refuses if the removal could
// stop the cluster. After [ErrUnknown], check the members before you retry, because a replacement
// node may have joined with the same node ID.
func (api *API) RemoveNode(ctx context.Context, id string) (wire.RemoveNode, error) {
	r, err := post("/v1/remove-node", wire.RemoveNodeRequest{ID: id}, id)
	if err != nil {
		return wire.RemoveNode{}, err
	}
	r.notIdempotent = true
	r.matches = matchJSON(func(removed wire.RemoveNode) bool { return removed.ID == id })
	return call[wire.RemoveNode](ctx, api, r)
}

// Transfer makes another node the leader and returns it. If to is empty, the first voter that
// acknowledges the latest log entries becomes the leader.
func (api *API) Transfer(ctx context.Context, to string) (wire.Transfer, error) {
	r, err := post("/v1/transfer", wire.TransferRequest{To: to}, to)
	if err != nil {
		return wire.Transfer{}, err
	}
	r.notIdempotent = to == "" // a second transfer would move the leadership again
	r.matches = matchJSON(func(done wire.Transfer) bool { return done.Leader.ID != "" })
	return call[wire.Transfer](ctx, api, r)
}

// Snapshot opens a backup of the cluster's state, in the format that the command "snapshot save"
// writes to a file. The caller must read it to the end and close it. A read fails if the server
// stops before the backup is complete.
func (api *API) Snapshot(ctx context.Context, consistency Consistency) (io.ReadCloser, error) {
	r := get("/v1/snapshot", consistency.query())
	r.leaderOnly = consistency.leaderOnly()
	r.stream = &streamOptions{ctx: ctx, contentType: "application/octet-stream", idleTimeout: api.attemptTimeout}
	res, err := api.retry(ctx, r)
	return res.stream, err
}

// SetLogLevel temporarily changes the log level of one server. The request is not retried.
func (api *API) SetLogLevel(ctx context.Context, server string, level wire.LogLevelRequest) (wire.LogLevel, error) {
	body, err := json.Marshal(level)
	if err != nil {
		return wire.LogLevel{}, fmt.Errorf("encode a log level: %w", err)
	}
	return callServer[wire.LogLevel](ctx, api, server, request{method: http.MethodPost, path: "/v1/log-level", body: body})
}

// The next three calls control fault injection on one server, which must run in lab mode (leasehold
// serve --lab). Any other server refuses them with the code "forbidden". Each request goes only to
// the named server and is not retried.

// Faults lists the faults that are currently injected into a server in lab mode.
func (api *API) Faults(ctx context.Context, server string) (wire.Faults, error) {
	return callServer[wire.Faults](ctx, api, server, get("/v1/faults", nil))
}

// BeginFault injects a fault into a server in lab mode. The fault lasts until its duration has
// passed or it is healed.
func (api *API) BeginFault(ctx context.Context, server string, fault wire.FaultRequest) (wire.Fault, error) {
	body, err := json.Marshal(fault)
	if err != nil {
		return wire.Fault{}, fmt.Errorf("encode a fault: %w", err)
	}
	return callServer[wire.Fault](ctx, api, server, request{method: http.MethodPost, path: "/v1/faults", body: body})
}

// HealFault ends one fault of a server, or all its faults if id is empty. It returns the faults
// that it has ended.
func (api *API) HealFault(ctx context.Context, server, id string) (wire.Faults, error) {
	path := "/v1/faults"
	if id != "" {
		path += "/" + url.PathEscape(id)
	}
	return callServer[wire.Faults](ctx, api, server, request{method: http.MethodDelete, path: path})
}

// callServer sends a request once, to the server that the caller has chosen. It does not fall back
// to another server, because the caller wants the response of this particular server.
func callServer[T any](ctx context.Context, api *API, server string, r request) (T, error) {
	var into T
	chosen, err := serveraddr.Parse(server, api.servers.scheme)
	if err != nil {
		return into, err
	}
	base := chosen.URL()
	if via, routed := api.servers.routeTo(chosen.Address); routed && chosen.Path == "" {
		base, r.member = via.gateway, via.id
	}
	if *api.key.Load() != "" && !isHTTPS(base) && !api.servers.belongsToCluster(base) {
		chosen.Scheme = "http" // even if it is only the gateway that lacks TLS
		if err := keyrule.Check([]serveraddr.Server{chosen}, api.hasCA); err != nil {
			return into, err
		}
	}
	r.serverChosen, r.anyCluster = true, api.pin.required == ""
	into, err = sendOnce[T](ctx, api, base, r, api.attemptTimeout)
	if e, ok := errors.AsType[*Error](err); ok && r.member != "" { // name the member, and not only its gateway
		if rest, named := strings.CutPrefix(e.Detail, host(base)); named {
			e.Detail = host(request{member: r.member}.target(base)) + rest
		}
	}
	return into, err
}

// sendOnce sends a request once and follows no redirect. The timeout begins after the DNS lookup.
func sendOnce[T any](ctx context.Context, api *API, server string, r request, timeout time.Duration) (T, error) {
	var into T
	if api.closed.Load() {
		return into, ErrClosed
	}
	deadline := time.Now().Add(api.timeout)
	api.awaitAddresses(ctx, deadline, server)
	ctx, cancel := context.WithTimeout(ctx, min(timeout, time.Until(deadline)))
	defer cancel()
	targets := []string{server}
	if api.dialer != nil && r.method == http.MethodGet && server == withoutIP(server) {
		// A read may go to all addresses of a name, so that a paused node does not keep the others
		// from responding.
		targets = splitByIP(server, api.dialer.known(hostname(server)))
	}
	outcomes := make(chan outcome, len(targets))
	for _, target := range targets {
		go func() {
			if err := api.checkNamedServer(ctx, target); err != nil {
				outcomes <- outcome{verdict: noEffect, err: err}
				return
			}
			outcomes <- api.dispatch(ctx, target, r.target(target), r).classified(target, r)
		}()
	}
	var o outcome
	for range targets {
		if o = <-outcomes; o.verdict == definitive {
			break
		}
	}
	if o.err != nil {
		if interrupted, ok := o.err.Cause.(callerError); ok { // a program may compare Cause with its own error
			o.err.Cause = interrupted.error
		}
		return into, o.err
	}
	return into, decode(o.body, &into, server)
}

// callServerOrAny is [callServer] if a server is named, and [call] otherwise.
func callServerOrAny[T any](ctx context.Context, api *API, server string, r request) (T, error) {
	if server == "" {
		return call[T](ctx, api, r)
	}
	return callServer[T](ctx, api, server, r)
}
