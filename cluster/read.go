package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"leasehold/lease"
)

// Consistency says how up to date the result of a read must be.
type Consistency string

// The two kinds of reads.
const (
	// Linearizable reads reflect every write that was committed before the read began. Only the
	// leader serves them.
	Linearizable Consistency = "linearizable"
	// Stale reads return what this node has applied, which may be out of date.
	Stale Consistency = "stale"
)

// Read describes the state from which a read was served.
type Read struct {
	Consistency Consistency
	Index, Term uint64 // index and term of the last applied entry
	ClusterID   string
	// Leader is the leader that this node knows. LastContact is the time since this node heard from
	// a leader: 0 on the leader itself, and -1 if it has never heard from one.
	Leader      Peer
	LastContact time.Duration
}

// LeaseView is the result of reading one lease.
type LeaseView struct {
	Name  string
	Lease *lease.Lease // nil if the lease is free; a slot reports the waiters of its lease
	Last  *lease.Ended // how the previous grant ended; nil if unknown
	// Remaining is the time left of the grant or lock delay. Only the leader knows it; on other
	// nodes it is negative.
	Remaining time.Duration
	// Queue lists the first [MaxQueueView] waiters in order. Only [Node.Lease] sets it, and only if
	// there are waiters. It is a pointer so that LeaseView values can be compared with ==.
	Queue *[]*lease.Waiter
}

// MaxQueueView is the largest number of waiters in a [LeaseView].
const MaxQueueView = 20

// LeaseQuery selects leases for a list.
type LeaseQuery struct {
	Prefix string // selects names that start with Prefix
	After  string // selects names that sort after After
	Limit  int    // most leases to return, from 1 to MaxPage
}

// MaxPage is the largest number of items on one page of a list.
const MaxPage = 1000

// LeasePage is one page of a list of leases, sorted by name. Next is the value of LeaseQuery.After
// that selects the next page, or "" on the last page.
type LeasePage struct {
	Leases []LeaseView
	Next   string
}

// Lease reads one lease.
func (n *Node) Lease(ctx context.Context, name string, c Consistency) (LeaseView, Read, error) {
	var view LeaseView
	read, err := n.read(ctx, c, func(t *lease.Table, l *leadership) {
		view = viewOf(t, l, name, t.Get(name))
		if view.Lease != nil && view.Lease.Waiters > 0 {
			view.Queue = new(frontOfQueue(t, name))
		}
	})
	return view, read, err
}

// frontOfQueue returns the first MaxQueueView waiters of a lease or slot, without visiting the others.
func frontOfQueue(t *lease.Table, name string) (front []*lease.Waiter) {
	base, _ := lease.SplitSlot(name)
	for w := range t.WaitersOf(base) {
		if front = append(front, w); len(front) == MaxQueueView {
			break
		}
	}
	return front
}

// Leases reads a page of the leases and slots that are held or in a lock delay. It omits a shared lease
// itself, as the API documents, so that every item of a page has a grant or a lock delay.
func (n *Node) Leases(ctx context.Context, q LeaseQuery, c Consistency) (LeasePage, Read, error) {
	var page LeasePage
	if q.Limit < 1 || q.Limit > MaxPage {
		return page, Read{}, &lease.FieldError{Field: "limit", Detail: fmt.Sprintf("is %d, but must be from 1 to %d", q.Limit, MaxPage)}
	}
	read, err := n.read(ctx, c, func(t *lease.Table, l *leadership) {
		for held := range t.Ascend(max(q.Prefix, q.After)) {
			if held.Name == q.After {
				continue
			}
			if !strings.HasPrefix(held.Name, q.Prefix) {
				break
			}
			if held.State() == lease.Shared {
				continue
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

// read waits until the table satisfies the consistency c, calls f with the table, and describes the
// state that f saw. On a node that is not the leader, f receives a nil leadership.
func (n *Node) read(ctx context.Context, c Consistency, f func(*lease.Table, *leadership)) (Read, error) {
	return n.readWith(ctx, c, (*leadership).confirm, f)
}

// readWith is like read, but lets the caller choose between confirm and confirmAll.
func (n *Node) readWith(ctx context.Context, c Consistency, confirm func(*leadership, context.Context) error, f func(*lease.Table, *leadership)) (Read, error) {
	read := Read{Consistency: c}
	if _, diverged := n.health.Withdrawn().(*DivergedError); diverged {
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

// confirm returns nil once this node's state includes every entry that any leader committed before
// the call. It follows the steps of ReadIndex (readindex.go): note the commit index, confirm that
// this node is still the leader, and wait until that index is applied.
//
// The last step is needed because a follower may apply a committed entry before the leader does,
// and report it to a client (GET /v1/events). A later read must include that entry.
//
// The last step cannot get stuck on Raft's no-op entry, which the state machine never sees. A
// leader serves only after its [lease.Lead] entry is applied. Lead follows the no-op, so the commit
// index is already past the no-op.
func (l *leadership) confirm(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.ctx, cancel)() // Stop waiting when the leadership ends.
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

// confirmAll is like confirm, for reads that report the outcome of a request. It first waits until
// all earlier proposals have ended, which may take as long as a write. So if the read does not show
// an earlier request, that request can no longer take effect.
func (l *leadership) confirmAll(ctx context.Context) error {
	if err := l.node.proposer.admit(nil); err != nil {
		return err
	}
	barrier := &proposal{term: l.term}
	l.node.proposer.propose(ctx, barrier)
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
	if base, slot := lease.SplitSlot(name); slot != 0 && held != nil {
		v.Lease = new(*held)
		v.Lease.Waiters = t.Get(base).Waiters // A list omits the shared lease, which has the queue.
	}
	if held != nil && l != nil {
		v.Remaining = l.keeper.Remaining(held)
	}
	return v
}

// lastContact returns the time since this node heard from a leader. It returns 0 on the leader, and
// -1 if the node has never heard from a leader.
func (n *Node) lastContact() time.Duration {
	if !n.replica.Started() {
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

// RequestQuery selects the records of one request ID.
type RequestQuery struct {
	ID   string
	Name string // selects one lease with its slots; empty selects all leases
}

// RequestView is one record of a request ID: a live grant, a waiter or an ended grant.
type RequestView struct {
	Name, Holder string
	// Exactly one of these fields is set.
	Grant  *lease.Grant  // the request holds the lease
	Waiter *lease.Waiter // the request is waiting for the lease
	Ended  *lease.Ended  // the request held the lease earlier
}

// Requests returns the live grants, the waiters and the recently ended grants that have a given
// request ID. After a linearizable read, a request whose outcome was unknown has either taken
// effect or never will.
func (n *Node) Requests(ctx context.Context, q RequestQuery, c Consistency) ([]RequestView, Read, error) {
	var known []RequestView
	read, err := n.readWith(ctx, c, (*leadership).confirmAll, func(t *lease.Table, _ *leadership) { known = q.find(t) })
	return known, read, err
}

func (q RequestQuery) selects(name string) bool {
	base, _ := lease.SplitSlot(name)
	return q.Name == "" || q.Name == name || q.Name == base
}

func (q RequestQuery) find(t *lease.Table) (known []RequestView) {
	waiters := t.AllWaiters()
	if q.Name != "" {
		waiters = t.WaitersOf(q.Name)
	}
	for l := range t.HeldUnder(q.ID) {
		if q.selects(l.Name) {
			known = append(known, RequestView{Name: l.Name, Holder: l.Grant.Holder, Grant: l.Grant})
		}
	}
	for w := range waiters {
		if w.RequestID == q.ID {
			known = append(known, RequestView{Name: w.Name, Holder: w.Holder, Waiter: w})
		}
	}
	for e := range t.Ended() {
		if e.RequestID == q.ID && q.selects(e.Name) {
			known = append(known, RequestView{Name: e.Name, Holder: e.Holder, Ended: e})
		}
	}
	return known
}
