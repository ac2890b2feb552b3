package client

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	"leasehold/httpapi/wire"
)

// Status reads one server's view of itself. The call is made once, and only to
// this server.
func (api *API) Status(ctx context.Context, server string) (wire.Status, error) {
	return callServer[wire.Status](ctx, api, server, get("/v1/status", nil))
}

// Cluster reads the members of the cluster, as some server knows them.
func (api *API) Cluster(ctx context.Context) (wire.Cluster, error) {
	return call[wire.Cluster](ctx, api, clusterRequest())
}

func clusterRequest() request {
	r := get("/v1/cluster", nil)
	r.matches = matchJSON(func(c wire.Cluster) bool { return c.Members != nil })
	return r
}

// Log reads a part of the Raft log of one server, from an index on, with at most
// limit entries; 0 leaves either to the server. An empty server means any.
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

// Version reads the version that one server runs. An empty server means any.
func (api *API) Version(ctx context.Context, server string) (wire.Version, error) {
	r := get("/version", nil)
	r.matches = matchJSON(func(v wire.Version) bool { return v.Version != "" })
	return callServerOrAny[wire.Version](ctx, api, server, r)
}

// membersTimeout is how long each node has to say who leads. One that is frozen would hold up
// the answer, and may still take itself for the leader.
const membersTimeout = time.Second

// Members reads the members of the cluster as the leader sees them; while there is none, as
// some other server does.
func (api *API) Members(ctx context.Context) (wire.Cluster, error) {
	api.awaitGiven(ctx)
	var mu sync.Mutex // guards what follows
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
	var best []string // the leader, then the server that knows the most
	if latest.Leader != nil {
		if latest.Role != "leader" {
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

// RemoveNode takes a member out of the cluster, for good. It is refused if that could stop
// the cluster. After [ErrUnknown] look at the members before you ask again: a node that joins
// in its place may have the same id.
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
// confirms the log takes over.
func (api *API) Transfer(ctx context.Context, to string) (wire.Transfer, error) {
	r, err := post("/v1/transfer", wire.TransferRequest{To: to}, to)
	if err != nil {
		return wire.Transfer{}, err
	}
	r.notIdempotent = to == "" // twice would be one node further
	r.matches = matchJSON(func(done wire.Transfer) bool { return done.Leader.ID != "" })
	return call[wire.Transfer](ctx, api, r)
}

// Snapshot opens a backup of the state of the cluster, as the command "snapshot save" writes
// it into a file. The caller reads it to its end and closes it. It may break off, with an
// error, if its server ends.
func (api *API) Snapshot(ctx context.Context, consistency Consistency) (io.ReadCloser, error) {
	r := get("/v1/snapshot", consistency.query())
	r.leaderOnly = consistency.leaderOnly()
	r.stream = &streamOptions{ctx: ctx, contentType: "application/octet-stream", idleTimeout: api.attemptTimeout}
	a, err := api.retry(ctx, r)
	return a.stream, err
}

// SetLogLevel lets one server log more, or less, for a while. It is called once.
func (api *API) SetLogLevel(ctx context.Context, server string, level wire.LogLevelRequest) (wire.LogLevel, error) {
	body, err := json.Marshal(level)
	if err != nil {
		return wire.LogLevel{}, fmt.Errorf("encode a log level: %w", err)
	}
	return callServer[wire.LogLevel](ctx, api, server, request{method: http.MethodPost, path: "/v1/log-level", body: body})
}

// The calls of this file are about the faults of one server, which must be a lab
// (leasehold serve --lab). Each is made once, and only to this server. A server that
// is no lab refuses them with the code forbidden.

// Faults lists what is made to go wrong in a server.
func (api *API) Faults(ctx context.Context, server string) (wire.Faults, error) {
	return callServer[wire.Faults](ctx, api, server, get("/v1/faults", nil))
}

// BeginFault makes something go wrong in a server, until its time is over or it is
// healed.
func (api *API) BeginFault(ctx context.Context, server string, fault wire.FaultRequest) (wire.Fault, error) {
	body, err := json.Marshal(fault)
	if err != nil {
		return wire.Fault{}, fmt.Errorf("encode a fault: %w", err)
	}
	return callServer[wire.Fault](ctx, api, server, request{method: http.MethodPost, path: "/v1/faults", body: body})
}

// HealFault ends one fault of a server, or all if the id is empty, and gives those
// that it has ended.
func (api *API) HealFault(ctx context.Context, server, id string) (wire.Faults, error) {
	path := "/v1/faults"
	if id != "" {
		path += "/" + url.PathEscape(id)
	}
	return callServer[wire.Faults](ctx, api, server, request{method: http.MethodDelete, path: path})
}

// ask sends a request once, to a server that the caller has named. The response of that server is
// wanted, so no other server will do.
func callServer[T any](ctx context.Context, api *API, server string, r request) (T, error) {
	var into T
	base, err := parseServer(server, api.servers.scheme)
	if err != nil {
		return into, err
	}
	r.serverChosen, r.anyCluster = true, api.pin.required == ""
	return sendOnce[T](ctx, api, base, r, api.attemptTimeout)
}

// askServer sends a request once and follows no redirect. The timeout begins after the DNS lookup.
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
		// A read may go to all addresses of a name, so that a frozen node does not hide the others.
		targets = splitByIP(server, api.dialer.known(hostname(server)))
	}
	outcomes := make(chan outcome, len(targets))
	for _, target := range targets {
		go func() { outcomes <- api.dispatch(ctx, target, target+r.path, r).classified(target, r) }()
	}
	var o outcome
	for range targets {
		if o = <-outcomes; o.verdict == definitive {
			break
		}
	}
	if o.err != nil {
		return into, o.err
	}
	return into, decode(o.body, &into, server)
}

// askAny is [ask] for a named server, or [call] if none is named.
func callServerOrAny[T any](ctx context.Context, api *API, server string, r request) (T, error) {
	if server == "" {
		return call[T](ctx, api, r)
	}
	return callServer[T](ctx, api, server, r)
}
