package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"
)

// grant is what a client learns about a lease that is held. The zero grant means that it is free.
type grant struct {
	Holder string
	Token  uint64
	TTL    time.Duration
}

// The methods of server report failures with these errors, which they may wrap.
var (
	errHeld      = errors.New("the lease is held")
	errNotHolder = errors.New("the token belongs to another holder")
	errLost      = errors.New("the token does not belong to the current grant")
	errNoLeader  = errors.New("no leader is ready; the request had no effect")
	errUnknown   = errors.New("the request may or may not have been applied")
)

// redirectError sends the client to another node.
type redirectError struct {
	Leader string // the leader's HTTP address, as host:port
}

func (e redirectError) Error() string { return "the leader is " + e.Leader }

var (
	errInvalid = errors.New("invalid request")
	errTODO    = errors.New("not implemented yet")
)

// problems maps each error to its response. Any other error results in the status 500.
var problems = []struct {
	err    error
	status int
	code   string
}{
	{errInvalid, http.StatusBadRequest, "invalid_argument"},
	{errHeld, http.StatusConflict, "held"},
	{errNotHolder, http.StatusConflict, "not_holder"},
	{errLost, http.StatusGone, "lease_lost"},
	{errTODO, http.StatusNotImplemented, "todo"},
	{errNoLeader, http.StatusServiceUnavailable, "no_leader"},
	{errUnknown, http.StatusGatewayTimeout, "outcome_unknown"},
}

type request struct {
	Name      string `json:"name"`
	Holder    string `json:"holder"`
	Token     uint64 `json:"token"`
	TTLMillis int64  `json:"ttl_ms"`
}

type response struct {
	Name      string `json:"name"`
	State     string `json:"state,omitempty"`
	Holder    string `json:"holder,omitempty"`
	Token     uint64 `json:"token,omitempty"`
	TTLMillis int64  `json:"ttl_ms,omitempty"`
}

func describe(name, state string, g grant) response {
	return response{name, state, g.Holder, g.Token, g.TTL.Milliseconds()}
}

// serveAPI connects the routes of the API to the methods of s. Each request has its own goroutine.
func serveAPI(s *server) {
	handle("POST /v1/acquire", func(q request) (response, error) {
		if q.TTLMillis < 100 || q.TTLMillis > 86_400_000 {
			return response{}, fmt.Errorf("%w: ttl_ms must be from 100 to 86400000", errInvalid)
		}
		g, err := s.acquire(q.Name, q.Holder, time.Duration(q.TTLMillis)*time.Millisecond)
		return describe(q.Name, "", g), err
	})
	handle("POST /v1/renew", func(q request) (response, error) {
		g, err := s.renew(q.Name, q.Holder, q.Token)
		return describe(q.Name, "", g), err
	})
	handle("POST /v1/release", func(q request) (response, error) {
		return response{Name: q.Name, Token: q.Token}, s.release(q.Name, q.Holder, q.Token)
	})
	handle("GET /v1/leases/{name...}", func(q request) (response, error) {
		g, err := s.get(q.Name)
		if g == (grant{}) {
			return describe(q.Name, "free", g), err
		}
		return describe(q.Name, "held", g), err
	})
}

func handle(route string, call func(request) (response, error)) {
	http.HandleFunc(route, func(w http.ResponseWriter, r *http.Request) {
		q, err := parse(w, r)
		if err != nil {
			writeError(w, fmt.Errorf("%w: %v", errInvalid, err))
			return
		}
		result, err := call(q)
		if redirect, ok := errors.AsType[redirectError](err); ok {
			w.Header().Set("Location", "http://"+redirect.Leader+r.URL.RequestURI())
			writeProblem(w, http.StatusTemporaryRedirect, "not_leader", err)
		} else if err != nil {
			writeError(w, err)
		} else {
			writeJSON(w, http.StatusOK, result)
		}
	})
}

func parse(w http.ResponseWriter, r *http.Request) (request, error) {
	q := request{Name: r.PathValue("name")}
	if r.Method == http.MethodPost {
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4096)).Decode(&q); err != nil {
			return q, err
		}
		if q.Holder == "" {
			return q, errors.New("holder is missing")
		}
	}
	if q.Name == "" {
		return q, errors.New("name is missing")
	}
	return q, nil
}

func writeError(w http.ResponseWriter, err error) {
	for _, p := range problems {
		if errors.Is(err, p.err) {
			writeProblem(w, p.status, p.code, err)
			return
		}
	}
	writeProblem(w, http.StatusInternalServerError, "internal", err)
}

func writeProblem(w http.ResponseWriter, status int, code string, err error) {
	writeJSON(w, status, map[string]string{"code": code, "detail": err.Error()})
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // This fails only if the client has disconnected.
}
