package cluster

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"leasehold/cluster/expiry"
	"leasehold/lease"
)

// leadership is what exists while this node leads, one for each term.
//
//	elected ──▶ propose Lead ──applied──▶ serving, and arming the leases
//	   │              │                          │
//	   └──────────────┴──── deposed: stop ───────┘
//
// Until Lead is applied this node may lack entries that earlier leaders have answered, so it
// serves no requests.
type leadership struct {
	node    *Node
	ctx     context.Context // ends with the leadership
	cancel  context.CancelFunc
	ended   chan struct{} // closed when its goroutines are gone
	serving chan struct{} // closed when it may serve
	term    uint64
	keeper  *expiry.Keeper

	inTransfer atomic.Bool // a transfer is in progress
}

// followLeadership starts a leadership when Raft reports that this node leads, and ends it
// when it no longer does. Raft sends every change, in order, and blocks until it is received.
func (n *Node) followLeadership(changes <-chan bool) {
	for {
		select {
		case leads := <-changes:
			n.endLeadership()
			if leads {
				l := newLeadership(n)
				n.leading.Store(l) // before its first entry is proposed, which it has to observe
				l.start()
			}
		case <-n.closing.Done():
			n.endLeadership()
			return
		}
	}
}

// endLeadership ends the current leadership, if there is one, and waits for its goroutines.
func (n *Node) endLeadership() {
	l := n.leading.Swap(nil)
	if l == nil {
		return
	}
	l.cancel()
	<-l.ended
	if l.hasServed() {
		n.log.Info("no longer the leader", "term", l.term)
	}
}

func newLeadership(n *Node) *leadership {
	l := &leadership{node: n, term: n.raft.CurrentTerm(), ended: make(chan struct{}), serving: make(chan struct{})}
	l.ctx, l.cancel = context.WithCancel(n.closing)
	l.keeper = n.newKeeper(l)
	return l
}

func newKeeper(l *leadership) *expiry.Keeper {
	return expiry.New(nil, l.proposeForKeeper, l.node.cfg.Meter.Stalled)
}

func (l *leadership) start() {
	var clock sync.WaitGroup
	clock.Go(func() { l.keeper.RunClock(l.ctx) })
	go func() {
		defer close(l.ended)
		defer clock.Wait()
		defer l.cancel()
		l.run()
	}()
}

// run leads until the leadership ends.
func (l *leadership) run() {
	started := time.Now()
	lead, err := l.proposeLead()
	if err != nil || lead.Entry.Term != l.term {
		return // deposed before it began
	}
	close(l.serving)
	leases := 0
	l.node.machine.View(func(t *lease.Table) { leases = t.Len() })
	l.node.log.Info("leader", "term", l.term, "leases", leases, "took", time.Since(started).Round(time.Millisecond))
	var arming sync.WaitGroup
	arming.Go(func() { l.keeper.Arm(l.ctx) })
	arming.Go(func() { l.node.members.lead(l.ctx) })
	defer arming.Wait()
	l.keeper.Run(l.ctx)
}

// observe passes the entries of this term to the keeper, on Raft's FSM goroutine. The keeper begins
// with the state at the first of them. Entries of a later term may come before this node has
// noticed that it no longer leads. They are left out, since the deadlines of that term are
// kept by its own leader.
func (l *leadership) observe(r lease.Result) {
	if r.Entry.Term != l.term {
		return
	}
	if isLead(r) {
		l.keeper.Begin(l.term, l.node.machine.State())
	}
	l.keeper.Observe(r)
}

func isLead(r lease.Result) bool { return len(r.Events) == 1 && r.Events[0].Kind == lease.KindLeader }

// proposeLead proposes the Lead of this term until one is applied or the leadership ends. A
// second one in the same term does no harm.
func (l *leadership) proposeLead() (lease.Result, error) {
	clusterID := l.node.identity.get().ClusterID
	if clusterID == "" {
		clusterID = randomID()
	}
	lead := lease.Lead{Node: l.node.cfg.ID, Address: l.node.cfg.Address, ClusterID: clusterID}
	for {
		p := l.node.proposer.propose(&proposal{term: l.term, command: lead})
		select {
		case <-p.done:
		case <-l.ctx.Done():
			return lease.Result{}, l.ctx.Err()
		}
		if p.err == nil {
			return p.result, nil
		}
		if !errors.Is(p.err, errNotAppended) {
			l.node.log.Warn("the first entry of the term may be lost, proposing it again", "error", p.err)
		}
		select {
		case <-time.After(expiry.ProposalRetry):
		case <-l.ctx.Done():
			return lease.Result{}, l.ctx.Err()
		}
	}
}

// proposeForKeeper proposes a command that the keeper has decided on, such as an Expire.
func (l *leadership) proposeForKeeper(c lease.Command, done func(applied bool)) {
	l.node.proposer.propose(&proposal{term: l.term, command: c, after: done})
}

// serve returns the leadership under which this node may serve a request, or an error that
// says who can. It waits briefly during a fast failover and just after an election, since the
// client would otherwise have to retry.
func (n *Node) requireLeader(ctx context.Context) (*leadership, error) {
	if err := n.failover.hold(ctx); err != nil {
		return nil, err
	}
	l := n.leading.Load()
	if l == nil || n.withdrawal.reason() != nil {
		return nil, n.notServingError()
	}
	select {
	case <-l.serving:
		return l, nil
	default:
	}
	timer := time.NewTimer(servingTimeout)
	defer timer.Stop()
	select {
	case <-l.serving:
		return l, nil
	case <-l.ctx.Done():
		return nil, n.notServingError()
	case <-timer.C:
		return nil, n.noQuorumError()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
