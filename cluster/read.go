package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"leasehold/lease"
)

// Consistency of a read.
type Consistency string

// The two kinds of reads.
const (
	// Linearizable: the answer is no older than the request. Leader only.
	Linearizable Consistency = "linearizable"
	// Stale: what this node has applied, however old.
	Stale Consistency = "stale"
)

// Read describes the state that a read was answered from.
type Read struct {
	Consistency Consistency
	Index, Term uint64 // of the entry applied last
	ClusterID   string
	// Leader as this node knows it, and how long ago it heard from it (0 on the
	// leader, -1 if never).
	Leader      Peer
	LastContact time.Duration
}

// LeaseView is the answer to a read of one lease.
type LeaseView struct {
	Name  string
	Lease *lease.Lease // nil if free
	Last  *lease.Ended // how the previous grant ended, nil if not known
	// Remaining is known to the leader alone; negative elsewhere.
	Remaining time.Duration
}

// LeaseQuery selects leases for a list.
type LeaseQuery struct {
	Prefix string // of the name
	After  string // names greater than this
	Limit  int    // 1 to MaxPage
}

// MaxPage bounds the items of one list.
const MaxPage = 1000

// LeasePage is a part of a list, in the order of names. Next is the After of the
// page that follows, empty at the end.
type LeasePage struct {
	Leases []LeaseView
	Next   string
}

// Lease reads one lease.
func (n *Node) Lease(ctx context.Context, name string, c Consistency) (LeaseView, Read, error) {
	var view LeaseView
	read, err := n.read(ctx, c, func(t *lease.Table, l *leadership) {
		view = viewOf(t, l, name, t.Get(name))
	})
	return view, read, err
}

// Leases reads a page of the leases that are held.
func (n *Node) Leases(ctx context.Context, q LeaseQuery, c Consistency) (LeasePage, Read, error) {
	var page LeasePage
	if q.Limit < 1 || q.Limit > MaxPage {
		return page, Read{}, &lease.FieldError{Field: "limit", Detail: fmt.Sprintf("is %d, it must be from 1 to %d", q.Limit, MaxPage)}
	}
	read, err := n.read(ctx, c, func(t *lease.Table, l *leadership) {
		for held := range t.Ascend(max(q.Prefix, q.After)) {
			if held.Name == q.After {
				continue
			}
			if !strings.HasPrefix(held.Name, q.Prefix) {
				break
			}
			if len(page.Leases) == q.Limit {
				page.Next = page.Leases[q.Limit-1].Name
				break
			}
			page.Leases = append(page.Leases, viewOf(t, l, held.Name, held))
		}
	})
	return page, read, err
}

// read calls f with the table once it may be read with that consistency, and
// says what was read. The leadership is nil on a node that does not lead.
func (n *Node) read(ctx context.Context, c Consistency, f func(*lease.Table, *leadership)) (Read, error) {
	return n.readWith(ctx, c, (*leadership).confirm, f)
}

// readWith is read with the choice between confirm and confirmAll.
func (n *Node) readWith(ctx context.Context, c Consistency, confirm func(*leadership, context.Context) error, f func(*lease.Table, *leadership)) (Read, error) {
	read := Read{Consistency: c}
	if _, diverged := n.withdrawal.reason().(*DivergedError); diverged {
		return read, n.notServingError()
	}
	var l *leadership
	if c == Linearizable {
		ctx, cancel := withResponseTimeout(ctx)
		defer cancel()
		var err error
		if l, err = n.requireLeader(ctx); err != nil {
			return read, err
		}
		if err := confirm(l, ctx); err != nil {
			return read, err
		}
	} else if leading := n.leading.Load(); leading.isServing() {
		l = leading
	}
	n.machine.View(func(t *lease.Table) {
		read.Index, read.Term = t.Applied().Index, t.Applied().Term
		read.ClusterID = t.ClusterID()
		f(t, l)
	})
	read.Leader, read.LastContact = n.knownLeader(), n.lastContact()
	return read, nil
}

// confirm returns nil once this node's state includes every entry that was committed before the
// call, under this leader or any other. These are the steps of ReadIndex (readindex.go): note the
// commit index, confirm the leadership, and wait until that index is applied. Without the wait, a read
// could be older than an event that a follower has already sent.
//
// Raft's no-op entry never reaches the state machine, but the Lead after it was applied before this
// leadership began to serve.
func (l *leadership) confirm(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.ctx, cancel)() // ends with the leadership
	committed := l.node.raft.CommitIndex()
	err := l.node.peers.confirm(ctx, l.term)
	if err == nil {
		err = l.node.progress.await(ctx, committed)
	}
	switch {
	case l.ctx.Err() != nil:
		return l.node.notServingError()
	case errors.Is(err, errNoMajority):
		return &Unavailable{NoQuorum, fmt.Sprintf("the leader has not applied the committed entry %d within %v", committed, responseTimeout)}
	}
	return err
}

// confirmAll is confirm for reads that tell what became of a request. It also waits until
// everything that was proposed before has an outcome, which may take as long as a write: a
// request that the answer does not show must not take effect afterwards.
func (l *leadership) confirmAll(ctx context.Context) error {
	barrier := l.node.proposer.propose(&proposal{term: l.term})
	select {
	case <-barrier.done:
	case <-ctx.Done():
		if errors.Is(context.Cause(ctx), errNoMajority) {
			return &Unavailable{NoQuorum, fmt.Sprintf("the outcome of an earlier request is not known yet: %v", errNoMajority)}
		}
		return ctx.Err()
	}
	if barrier.err != nil {
		return l.node.notServingError()
	}
	return l.confirm(ctx)
}

func (l *leadership) isServing() bool {
	return l != nil && l.hasServed() && l.ctx.Err() == nil
}

func (l *leadership) hasServed() bool {
	select {
	case <-l.serving:
		return true
	default:
		return false
	}
}

func viewOf(t *lease.Table, l *leadership, name string, held *lease.Lease) LeaseView {
	v := LeaseView{Name: name, Lease: held, Last: t.LastEnded(name), Remaining: -1}
	if held != nil && l != nil {
		v.Remaining = l.keeper.Remaining(held)
	}
	return v
}

// lastContact is how long ago this node heard from a leader: 0 if it leads, -1
// if it never has.
func (n *Node) lastContact() time.Duration {
	if !n.started() {
		return -1
	}
	if n.leading.Load() != nil {
		return 0
	}
	last := n.raft.LastContact()
	if last.IsZero() {
		return -1
	}
	return max(time.Since(last), 0)
}

// RequestQuery selects what is known of a request id.
type RequestQuery struct {
	ID   string
	Name string // only of this lease; empty means all
}

// RequestView is one thing known of a request id.
type RequestView struct {
	Name, Holder string
	// One of these is set.
	Grant  *lease.Grant  // live
	Waiter *lease.Waiter // queued
	Ended  *lease.Ended  // ended
}

// Requests reads what is known of a request id: the live grants it made, the
// queues it waits in, and those of the latest ended grants that it made. A linearizable
// read also settles a request whose outcome was unknown: it has taken effect by now, or
// never will.
func (n *Node) Requests(ctx context.Context, q RequestQuery, c Consistency) ([]RequestView, Read, error) {
	var known []RequestView
	read, err := n.readWith(ctx, c, (*leadership).confirmAll, func(t *lease.Table, _ *leadership) { known = q.find(t) })
	return known, read, err
}

func (q RequestQuery) find(t *lease.Table) (known []RequestView) {
	waiters := t.AllWaiters()
	if q.Name != "" {
		waiters = t.WaitersOf(q.Name)
	}
	for l := range t.HeldUnder(q.ID) {
		if q.Name == "" || l.Name == q.Name {
			known = append(known, RequestView{Name: l.Name, Holder: l.Grant.Holder, Grant: l.Grant})
		}
	}
	for w := range waiters {
		if w.RequestID == q.ID {
			known = append(known, RequestView{Name: w.Name, Holder: w.Holder, Waiter: w})
		}
	}
	for e := range t.Ended() {
		if e.RequestID == q.ID && (q.Name == "" || e.Name == q.Name) {
			known = append(known, RequestView{Name: e.Name, Holder: e.Holder, Ended: e})
		}
	}
	return known
}
