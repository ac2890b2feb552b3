package leaseserver

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"leasehold/internal/process"
)

// network carries the Raft messages between the nodes. Each node is known to the others by the
// address of a proxy, which decodes each request, forwards it, and returns the response. The network
// only delays, repeats and loses messages, all of which Raft must tolerate.
//
// Each request has a goroutine, which passes a gate on the way to the receiver and again on the way
// back. At the gate, a message is in one of three states:
//
//	held       the filter selects it, or its receiver is down; it waits for the next change
//	lost       the node that made the request has been killed since, or the trial has ended
//	delivered  otherwise
//
// A message that has just passed the gate may still arrive after a call of hold. As with TCP, a
// held message also delays the later messages on its connection. Heartbeats have their own connection.
type network struct {
	ctx     context.Context
	nodes   []*node
	proxies map[*node]*raft.NetworkTransport // written only before the nodes start
	tasks   sync.WaitGroup

	mu        sync.Mutex // guards the fields below
	filter    func(message) bool
	changed   chan struct{} // closed and replaced when filter, up or kills changes
	up        map[*node]bool
	kills     map[*node]int
	held      int           // number of messages that the current filter has held
	installed map[*node]int // number of snapshots that each node has accepted
}

// message describes a request, or the response to that request.
type message struct {
	caller, callee *node
	lastEntry      uint64 // the index of the last log entry in the request, or 0 if it has none
	response       bool
}

// entries selects the requests that replicate log entries. Without them nothing is committed, but
// heartbeats and votes still arrive.
func entries(m message) bool { return m.lastEntry > 0 && !m.response }

// touching selects all messages from and to a node.
func touching(n *node) func(message) bool {
	return func(m message) bool { return m.caller == n || m.callee == n }
}

const (
	poolSize    = 3
	maxSnapshot = 16 << 20
)

var errLost = errors.New("the check dropped the message")

func newNetwork(ctx context.Context, nodes []*node) *network {
	return &network{
		ctx: ctx, nodes: nodes, proxies: make(map[*node]*raft.NetworkTransport), changed: make(chan struct{}),
		up: make(map[*node]bool), kills: make(map[*node]int), installed: make(map[*node]int),
	}
}

// tcp implements raft.StreamLayer.
type tcp struct{ net.Listener }

func (tcp) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", string(address), timeout)
}

// listen starts the proxy of a node, and returns its address.
func (w *network) listen(callee *node) (string, error) {
	l, err := process.Listen()
	if err != nil {
		return "", err
	}
	proxy := raft.NewNetworkTransportWithLogger(tcp{l}, poolSize, patience, hclog.NewNullLogger())
	w.proxies[callee] = proxy
	w.tasks.Go(func() {
		for {
			select {
			case rpc := <-proxy.Consumer():
				w.tasks.Go(func() { rpc.Respond(w.relay(callee, rpc)) })
			case <-w.ctx.Done():
				return
			}
		}
	})
	return l.Addr().String(), nil
}

// close waits for the network's goroutines. The context must have ended and the nodes must be down.
func (w *network) close() {
	w.tasks.Wait()
	for _, proxy := range w.proxies {
		proxy.CloseStreams()
		_ = proxy.Close() // It always returns nil.
	}
}

func (w *network) relay(callee *node, rpc raft.RPC) (any, error) {
	id := string(rpc.Command.(raft.WithRPCHeader).GetRPCHeader().ID)
	i := slices.IndexFunc(w.nodes, func(n *node) bool { return n.http == id })
	if i < 0 {
		return nil, errors.New("the sender's Raft ID is not the value of its --http flag")
	}
	m := message{caller: w.nodes[i], callee: callee}
	var snapshot []byte
	switch request := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		if n := len(request.Entries); n > 0 {
			m.lastEntry = request.Entries[n-1].Index
		}
	case *raft.InstallSnapshotRequest:
		var err error
		if snapshot, err = io.ReadAll(io.LimitReader(rpc.Reader, maxSnapshot)); err != nil {
			return nil, err
		}
	}
	w.mu.Lock()
	kills := w.kills[m.caller]
	w.mu.Unlock()
	if !w.gate(m, kills) {
		return nil, errLost
	}
	response, err := w.forward(callee, rpc.Command, snapshot)
	if m.response = true; !w.gate(m, kills) {
		return nil, errLost
	}
	if r, ok := response.(*raft.InstallSnapshotResponse); ok && r.Success {
		w.mu.Lock()
		w.installed[callee]++
		w.mu.Unlock()
	}
	return response, err
}

// gate waits while m is held, and reports whether m is delivered. kills is the number of times that
// the caller had been killed when it made the request.
func (w *network) gate(m message, kills int) bool {
	for {
		w.mu.Lock()
		lost, changed := w.kills[m.caller] != kills, w.changed
		selected := w.filter != nil && w.filter(m)
		if selected {
			w.held++
		}
		held := selected || !m.response && !w.up[m.callee]
		w.mu.Unlock()
		if lost || !held {
			return !lost
		}
		select {
		case <-changed:
		case <-w.ctx.Done():
			return false
		}
	}
}

// forward sends a request to a node. It retries, because all pooled connections are broken after
// the node has restarted.
func (w *network) forward(n *node, command any, snapshot []byte) (response any, err error) {
	proxy, id, address := w.proxies[n], raft.ServerID(n.http), raft.ServerAddress(n.raft)
	for range poolSize + 1 {
		switch request := command.(type) {
		case *raft.AppendEntriesRequest:
			r := new(raft.AppendEntriesResponse)
			response, err = r, proxy.AppendEntries(id, address, request, r)
		case *raft.RequestVoteRequest:
			r := new(raft.RequestVoteResponse)
			response, err = r, proxy.RequestVote(id, address, request, r)
		case *raft.RequestPreVoteRequest:
			r := new(raft.RequestPreVoteResponse)
			response, err = r, proxy.RequestPreVote(id, address, request, r)
		case *raft.InstallSnapshotRequest:
			r := new(raft.InstallSnapshotResponse)
			response, err = r, proxy.InstallSnapshot(id, address, request, r, bytes.NewReader(snapshot))
		case *raft.TimeoutNowRequest:
			r := new(raft.TimeoutNowResponse)
			response, err = r, proxy.TimeoutNow(id, address, request, r)
		}
		if err == nil || w.ctx.Err() != nil {
			break
		}
	}
	return response, err
}

// timeoutNow makes a node start an election immediately. It is the request with which a leader
// transfers its leadership (section 3.10 of the Raft thesis).
func (w *network) timeoutNow(n *node) error {
	_, err := w.forward(n, &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}, nil)
	return err
}

// hold delays the messages that the filter selects, and delivers all others, including those that
// an earlier filter has held.
func (w *network) hold(filter func(message) bool) {
	w.change(func() { w.filter, w.held = filter, 0 })
}

func (w *network) heal() { w.hold(nil) }

// setUp records that a node has started or is about to be killed.
func (w *network) setUp(n *node, up bool) {
	w.change(func() {
		if w.up[n] = up; !up {
			w.kills[n]++
		}
	})
}

func (w *network) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
	close(w.changed)
	w.changed = make(chan struct{})
}

// isHolding reports whether the current filter has held a message.
func (w *network) isHolding() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.held > 0
}

// hasInstalled reports whether a node has accepted a snapshot from a leader.
func (w *network) hasInstalled(n *node) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.installed[n] > 0
}
