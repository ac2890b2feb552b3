package cluster

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"leasehold/cluster/expiry"
	"leasehold/cluster/internal/replica"
	"leasehold/lease"
)

// leadership holds the state that exists only while this node is the leader. There is one
// leadership for each term in which the node leads.
//
//	elected ──▶ propose Lead ──applied──▶ serve requests, and restart every TTL
//	   │              │                          │
//	   └──────────────┴──── deposed: stop ───────┘
//
// Lead is the first command of every term. Like the no-op entry in section 8 of the Raft paper, it
// commits all earlier entries. Until Lead is applied, the state machine may lack writes that
// earlier leaders acknowledged, so the node serves no requests.
type leadership struct {
	node    *Node
	ctx     context.Context // ends with the leadership
	cancel  context.CancelFunc
	ended   chan struct{} // closed when the leadership's goroutines have ended
	serving chan struct{} // closed when Lead has been applied
	term    uint64
	keeper  *expiry.Keeper

	inTransfer atomic.Bool // whether a leadership transfer is in progress
}

// followLeadership starts a leadership when Raft reports that this node is the leader, and ends it
// when the node steps down. Raft sends every change in order, and blocks until the change is
// received.
func (n *Node) followLeadership(changes <-chan bool) {
	for {
		select {
		case leads := <-changes:
			n.endLeadership()
			if leads {
				l := newLeadership(n)
				n.leading.Store(l) // Store l before it starts, so that l observes its own Lead entry.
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

// run commits the Lead entry, and then runs the keeper until the leadership ends.
func (l *leadership) run() {
	started := time.Now()
	lead, err := l.proposeLead()
	if err != nil || lead.Entry.Term != l.term {
		return // The node was deposed before it could serve.
	}
	close(l.serving)
	leases := 0
	l.node.machine.View(func(t *lease.Table) { leases = t.Len() })
	l.node.log.Info("became the leader", "term", l.term, "leases", leases, "took", time.Since(started).Round(time.Millisecond))
	var tasks sync.WaitGroup
	tasks.Go(func() { l.keeper.Arm(l.ctx) })
	tasks.Go(func() { l.node.changer.lead(l.ctx) })
	defer tasks.Wait()
	l.keeper.Run(l.ctx)
}

// observe passes the results of this term's entries to the keeper, and starts the keeper at the
// Lead entry. It runs on Raft's FSM goroutine.
//
// Entries of a later term may be applied before this node notices that it was deposed. They are
// ignored, because the leader of that term tracks their deadlines.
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

// proposeLead proposes this term's Lead entry, and retries until it is applied or the leadership
// ends. A duplicate Lead in the same term is harmless.
func (l *leadership) proposeLead() (lease.Result, error) {
	clusterID := l.node.replica.Identity().ClusterID
	if clusterID == "" {
		clusterID = replica.RandomID()
	}
	lead := lease.Lead{Node: l.node.cfg.ID, Address: l.node.cfg.Address, ClusterID: clusterID}
	for {
		p := &proposal{term: l.term, command: lead}
		l.node.proposer.propose(l.ctx, p)
		select {
		case <-p.done:
		case <-l.ctx.Done():
			return lease.Result{}, l.ctx.Err()
		}
		if p.err == nil {
			return p.result, nil
		}
		if !errors.Is(p.err, errNotAppended) {
			l.node.log.Warn("the first entry of the term may be lost; proposing it again", "error", p.err)
		}
		select {
		case <-time.After(expiry.ProposalRetry):
		case <-l.ctx.Done():
			return lease.Result{}, l.ctx.Err()
		}
	}
}

// proposeForKeeper proposes a command that the keeper has decided on, such as an Expire.
func (l *leadership) proposeForKeeper(c lease.Command, onEnd func(applied bool)) {
	l.node.proposer.propose(l.ctx, &proposal{term: l.term, command: c, onEnd: onEnd})
}

// requireLeader returns the current leadership if this node may serve requests. Otherwise the error
// names the leader, or says why there is none. To save the client a retry, it waits briefly in two
// cases: while this node suspects that the leader has crashed (health/fastfailover.go), and while this
// node has been elected but has not applied its Lead entry.
func (n *Node) requireLeader(ctx context.Context) (*leadership, error) {
	if err := n.health.DelayRequest(ctx); err != nil {
		return nil, err
	}
	l := n.leading.Load()
	if l == nil || n.health.Withdrawn() != nil {
		return nil, n.notServingError()
	}
	if l.hasServed() {
		return l, nil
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
