// Minimal is the smallest lease server that can be built from leasehold's core. It joins the real
// lease table (lease), state machine (fsm) and timers (cluster/expiry) to plain hashicorp/raft.
//
//	client ──▶ serve ──▶ apply ──▶ Raft's log ──▶ fsm.Machine ──▶ lease.Table
//	                       ▲                           │ results
//	                       └── Expire ── Keeper ◀── observe
//
// The file has three parts: starting and calling Raft, leading, and serving clients. README.md shows
// how to run three nodes, and lists what the real server adds.
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"leasehold/cluster/expiry"
	"leasehold/fsm"
	"leasehold/lease"
)

// Part 1: starting and calling Raft.

// config holds the flags.
type config struct {
	http, raft, data, peers string
	electionTimeout         time.Duration
}

// node is one member of the cluster.
type node struct {
	id      string // the HTTP address, so that a follower knows where to redirect clients
	raft    *raft.Raft
	machine *fsm.Machine
	leading atomic.Pointer[leadership] // nil unless this node believes that it is the leader
}

func main() {
	var c config
	flag.StringVar(&c.http, "http", "", "`host:port` for clients, which is also the node's Raft ID")
	flag.StringVar(&c.raft, "raft", "", "`host:port` for the other nodes")
	flag.StringVar(&c.data, "data", "", "`directory` for the log and the snapshots")
	flag.StringVar(&c.peers, "peers", "", "all nodes, including this one, as `HTTP=RAFT,...`")
	flag.DurationVar(&c.electionTimeout, "election-timeout", time.Second, "how long a follower waits for the leader")
	flag.Parse()
	if c.http == "" || c.raft == "" || c.data == "" || c.peers == "" {
		log.Fatal("--http, --raft, --data and --peers are required")
	}
	n, err := start(c)
	if err != nil {
		log.Fatal("start Raft: ", err)
	}
	log.Fatal(http.ListenAndServe(c.http, n.routes()))
}

func start(c config) (*node, error) {
	var members raft.Configuration
	for peer := range strings.SplitSeq(c.peers, ",") {
		id, address, ok := strings.Cut(peer, "=")
		if !ok {
			return nil, fmt.Errorf("invalid peer %q: must be HTTP=RAFT", peer)
		}
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(address)})
	}

	changes := make(chan bool) // Raft sends true when this node is elected, and false when it steps down.
	rc := raft.DefaultConfig()
	rc.LocalID, rc.NotifyCh, rc.LogLevel = raft.ServerID(c.http), changes, "warn"
	rc.HeartbeatTimeout, rc.ElectionTimeout, rc.LeaderLeaseTimeout = c.electionTimeout, c.electionTimeout, c.electionTimeout
	rc.TrailingLogs = 8 // Keep few entries after a snapshot, so that a slow follower needs the snapshot.

	snapshots, err := raft.NewFileSnapshotStore(c.data, 2, io.Discard) // This also creates the directory.
	if err != nil {
		return nil, err
	}
	store, err := raftboltdb.NewBoltStore(filepath.Join(c.data, "raft.db")) // the log, the term and the vote
	if err != nil {
		return nil, err
	}
	tcp, err := raft.NewTCPTransport(c.raft, nil, 3, 10*time.Second, os.Stderr)
	if err != nil {
		return nil, err
	}
	// The first start writes the list of members to the log. Later starts find it there.
	if err := raft.BootstrapCluster(rc, store, store, snapshots, tcp, members); err != nil && err != raft.ErrCantBootstrap {
		return nil, err
	}

	n := &node{id: c.http}
	n.machine = fsm.New(fsm.Config{Observe: n.observe, Fail: func(err error) { log.Fatal(err) }})
	if n.raft, err = raft.NewRaft(rc, n.machine, store, store, snapshots, serialTransport{tcp}); err != nil {
		return nil, err
	}
	go n.followLeadership(changes)
	return n, nil
}

// serialTransport makes Raft handle one message at a time, as in the paper. Otherwise the library
// handles heartbeats on another goroutine, where they can change the term in the middle of an append.
type serialTransport struct{ *raft.NetworkTransport }

func (serialTransport) SetHeartbeatHandler(func(raft.RPC)) {}

// apply appends a command to the log, and waits until it is committed and this node has applied it.
// The error comes from Raft. If the table refuses the command, the result says so.
func (n *node) apply(c lease.Command) (lease.Result, error) {
	future := n.raft.Apply(fsm.EncodeCommand(c), 0)
	if err := future.Error(); err != nil {
		return lease.Result{}, err
	}
	return future.Response().(lease.Result), nil
}

// Part 2: leading. The table has no clock. The leader measures the TTLs, and proposes an Expire
// command when one has passed.

// leadership is the state that belongs to one term in which this node is the leader.
type leadership struct {
	term   uint64
	keeper *expiry.Keeper // holds the deadlines
}

// followLeadership starts a leadership after each election that this node wins, and ends it when
// the node steps down. Deadlines are never carried from one term to the next.
func (n *node) followLeadership(changes <-chan bool) {
	for range changes { // The values alternate, starting with true.
		ctx, cancel := context.WithCancel(context.Background())
		l := &leadership{term: n.raft.CurrentTerm(), keeper: expiry.New(nil, n.proposeForKeeper, nil)}
		n.leading.Store(l) // Store l before it starts, so that it observes its own Lead entry.
		go n.lead(ctx, l)
		<-changes
		n.leading.Store(nil)
		cancel()
	}
}

// lead commits a Lead entry, and then runs the timers until ctx ends. A new leader may not have
// applied all entries of earlier terms yet. The Lead entry is applied only after all of them.
func (n *node) lead(ctx context.Context, l *leadership) {
	go l.keeper.RunClock(ctx)
	r, err := n.apply(lease.Lead{Node: n.id, ClusterID: "minimal"})
	if err != nil || r.Entry.Term != l.term {
		return // The node was deposed in the meantime.
	}
	l.keeper.Arm(ctx) // Every existing grant gets its full TTL again.
	l.keeper.Run(ctx)
}

// observe passes the result of each applied entry to the keeper, which starts a timer for a grant
// or a renewal. It ignores the entries of other terms: the state at the Lead entry includes the
// earlier ones, and the later ones belong to another leader.
func (n *node) observe(r lease.Result) {
	l := n.leading.Load()
	if l == nil || r.Entry.Term != l.term {
		return
	}
	if len(r.Events) == 1 && r.Events[0].Kind == lease.KindLeader {
		l.keeper.Begin(l.term, n.machine.State())
	}
	l.keeper.Observe(r)
}

// proposeForKeeper proposes an Expire. The command may be outdated when it reaches the log, so it
// names the term and the renewal from which the TTL was measured, and the table checks both.
func (n *node) proposeForKeeper(c lease.Command, done func(applied bool)) {
	go func() {
		_, err := n.apply(c)
		done(err == nil)
	}()
}

// Part 3: serving clients.

// message is the body of a request or of a successful response.
type message struct {
	Name      string      `json:"name"`
	State     lease.State `json:"state,omitempty"`
	Holder    string      `json:"holder,omitempty"`
	Token     uint64      `json:"token,omitempty"`
	TTLMillis int64       `json:"ttl_ms,omitempty"`
}

func (n *node) routes() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /v1/acquire", n.serve(n.acquire))
	mux.Handle("POST /v1/renew", n.serve(n.renew))
	mux.Handle("POST /v1/release", n.serve(n.release))
	mux.Handle("GET /v1/leases/{name...}", n.serve(n.get))
	mux.HandleFunc("GET /debug/raft", func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, http.StatusOK, n.raft.Stats()) })
	mux.HandleFunc("POST /debug/snapshot", func(w http.ResponseWriter, _ *http.Request) {
		if err := n.raft.Snapshot().Error(); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
	return mux
}

func (n *node) acquire(q message) (message, error) {
	if q.TTLMillis < 100 || q.TTLMillis > 86_400_000 {
		return message{}, &lease.FieldError{Field: "ttl_ms", Detail: "must be from 100 to 86400000"}
	}
	ttl := time.Duration(q.TTLMillis) * time.Millisecond
	r, err := n.apply(lease.Acquire{Name: q.Name, Holder: q.Holder, RequestID: rand.Text(), TTL: ttl})
	return describe(q.Name, r.Lease), cmp.Or(err, r.Err)
}

func (n *node) renew(q message) (message, error) {
	r, err := n.apply(lease.Renew{Name: q.Name, Holder: q.Holder, Token: q.Token})
	return describe(q.Name, r.Lease), cmp.Or(err, r.Err)
}

func (n *node) release(q message) (message, error) {
	r, err := n.apply(lease.Release{Name: q.Name, Holder: q.Holder, Token: q.Token})
	if r.Already {
		r.Err = lease.ErrLost // This API does not recognize retries.
	}
	return message{Name: q.Name, Token: q.Token}, cmp.Or(err, r.Err)
}

// get first commits a barrier, which is an empty log entry. That proves that this node was still the
// leader after the request arrived, and that it has applied all earlier entries.
func (n *node) get(q message) (m message, err error) {
	if err := n.raft.Barrier(0).Error(); err != nil {
		return m, err
	}
	n.machine.View(func(t *lease.Table) {
		l := t.Get(q.Name)
		m = describe(q.Name, l)
		m.State = l.State()
	})
	return m, nil
}

func describe(name string, l *lease.Lease) message {
	if l.State() != lease.Held {
		return message{Name: name}
	}
	return message{Name: name, Holder: l.Grant.Holder, Token: l.Grant.Token, TTLMillis: l.Grant.TTL.Milliseconds()}
}

// serve turns one of the four calls above into an HTTP handler.
func (n *node) serve(call func(message) (message, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		m, err := parse(w, r)
		if err == nil {
			m, err = call(m)
		}
		if err == nil {
			writeJSON(w, http.StatusOK, m)
			return
		}
		status, code := classify(err)
		_, leader := n.raft.LeaderWithID() // This node may have been elected since it returned the error.
		if errors.Is(err, raft.ErrNotLeader) && leader != "" && string(leader) != n.id {
			w.Header().Set("Location", "http://"+string(leader)+r.URL.RequestURI())
			status, code = http.StatusTemporaryRedirect, "not_leader"
		}
		writeJSON(w, status, map[string]string{"code": code, "detail": err.Error()})
	}
}

func parse(w http.ResponseWriter, r *http.Request) (message, error) {
	q := message{Name: r.PathValue("name")}
	if r.Method != http.MethodPost {
		return q, lease.CheckName(q.Name)
	}
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4096)).Decode(&q); err != nil {
		return q, &lease.FieldError{Field: "body", Detail: err.Error()}
	}
	return q, cmp.Or(lease.CheckName(q.Name), lease.CheckHolder(q.Holder))
}

func classify(err error) (status int, code string) {
	switch _, invalid := errors.AsType[*lease.FieldError](err); {
	case invalid:
		return http.StatusBadRequest, "invalid_argument"
	case errors.Is(err, lease.ErrHeld):
		return http.StatusConflict, "held"
	case errors.Is(err, lease.ErrNotHolder):
		return http.StatusConflict, "not_holder"
	case errors.Is(err, lease.ErrLost):
		return http.StatusGone, "lease_lost"
	case errors.Is(err, raft.ErrNotLeader): // The entry was never appended.
		return http.StatusServiceUnavailable, "no_leader"
	}
	// The node was deposed after it had appended the entry. The next leader may still commit it.
	return http.StatusGatewayTimeout, "outcome_unknown"
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // This fails only if the client has disconnected.
}
