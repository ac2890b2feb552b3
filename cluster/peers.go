package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/transport"
)

const (
	askInterval = 200 * time.Millisecond
	// askTimeout limits each round trip of a probe. It is short because a new attempt reaches a peer
	// that has returned sooner than TCP's retransmissions do.
	askTimeout = 500 * time.Millisecond
	// reachableFor is how long a peer counts as reachable after an answer.
	reachableFor = askInterval + askTimeout + 100*time.Millisecond
)

// peers are the other nodes as seen from this one. Each is asked for its [transport.Hello]
// every askInterval, which shows whether it can be reached. It is probed immediately when a read
// must rule out a newer leader (readindex.go), or the leader may have crashed (fastfailover.go).
type peers struct {
	node *Node

	mu      sync.Mutex // guards what follows
	links   map[string]*link
	next    *round // the one that new reads join; nil if none waits
	running *round // the one under way, nil if there is none
}

func newPeers(n *Node) *peers {
	return &peers{node: n, links: make(map[string]*link)}
}

// run follows the configuration until ctx ends, then waits for every link.
func (p *peers) run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	tick := time.NewTicker(askInterval)
	defer tick.Stop()
	for {
		p.update(ctx, &wg)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// update makes the links match the latest configuration.
func (p *peers) update(ctx context.Context, wg *sync.WaitGroup) {
	p.mu.Lock()
	defer p.mu.Unlock()
	wanted := make(map[string]bool)
	for _, s := range p.node.servers() {
		peer := peerOf(s.ID, s.Address)
		if peer.ID == p.node.cfg.ID {
			continue
		}
		wanted[peer.ID] = true
		if l := p.links[peer.ID]; l != nil && l.peer == peer && l.member == s.ID {
			continue
		} else if l != nil {
			l.cancel()
		}
		linkCtx, cancel := context.WithCancel(ctx)
		l := &link{peer: peer, member: s.ID, wake: make(chan struct{}, 1), cancel: cancel}
		p.links[peer.ID] = l
		wg.Go(func() { p.runLink(linkCtx, l) })
	}
	for id, l := range p.links {
		if !wanted[id] {
			l.cancel()
			delete(p.links, id)
		}
	}
}

// probeNow makes every link send a probe as soon as it can.
func (p *peers) probeNow() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.probeNowLocked()
}

func (p *peers) probeNowLocked() {
	for _, l := range p.links {
		select {
		case l.wake <- struct{}{}:
		default: // the link has yet to act on an earlier request
		}
	}
}

// reachable returns the ids of the voters that answer, this node included, and
// how many voters there are.
func (p *peers) reachable() (ids []string, voters int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.node.servers() {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		id := peerOf(s.ID, s.Address).ID
		if id == p.node.cfg.ID {
			ids = append(ids, id)
		} else if l := p.links[id]; l != nil && l.contact.isReachable() {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids, voters
}

// status lists the peers in the order of their ids.
func (p *peers) status() []PeerStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	var all []PeerStatus
	for _, l := range p.links {
		all = append(all, PeerStatus{Peer: l.peer, Reachable: l.contact.isReachable(), LastHeard: l.contact.ago()})
	}
	slices.SortFunc(all, func(a, b PeerStatus) int { return strings.Compare(a.ID, b.ID) })
	return all
}

// contact returns the latest contact with a peer, zero if there was none.
func (p *peers) contact(id string) contact {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l := p.links[id]; l != nil {
		return l.contact
	}
	return contact{}
}

// earlierIndex returns the last index that the log of a peer had at least one question ago, 0
// if that is not known.
func (p *peers) earlierIndex(id string) uint64 { return p.contact(id).earlierIndex }

// behind returns how many committed entries a peer lacks, by its latest answer.
func (p *peers) behind(id string) uint64 { return p.contact(id).behind }

// answers reports whether a member has answered just now; this node does.
func (p *peers) answers(id string) bool {
	reachable, _ := p.seen(id)
	return reachable
}

// seen is answers, and returns how long ago the member answered; -1 if never.
func (p *peers) seen(id string) (reachable bool, ago time.Duration) {
	if id == p.node.cfg.ID {
		return true, 0
	}
	c := p.contact(id)
	return c.isReachable(), c.ago()
}

// link is the connection to one peer.
type link struct {
	peer    Peer
	member  raft.ServerID // another one may follow under the same name
	wake    chan struct{} // buffered 1: asks for a probe now
	cancel  context.CancelFunc
	probe   *transport.Probe // of runLink alone; nil while there is no connection
	contact contact          // guarded by the lock of peers
	refusal string           // the latest, of runLink alone
}

// contact is what a peer has answered.
type contact struct {
	heard time.Time       // when it answered last; zero if never
	hello transport.Hello // its latest answer
	// refused is when its address last refused a connection, or zero if it has responded since.
	refused time.Time
	// earlierIndex is the last index of its log by the answer before that, 0 if there is none.
	earlierIndex uint64
	// committed is how far the log was committed when it was asked last. behind is how many
	// entries it lacked of those that had been committed at the question before: under load a
	// node always lacks the newest. caughtUp is since when it has lacked none; zero if it
	// lacks some.
	committed uint64
	behind    uint64
	caughtUp  time.Time
}

// next is the contact after another answer. The question was sent when the log was committed
// up to the index committed.
func (c contact) next(hello transport.Hello, committed uint64) contact {
	had, wasAway := c.committed, !c.isReachable()
	if wasAway { // it may lack all that came since
		had = committed
	}
	next := contact{
		heard: time.Now(), hello: hello, earlierIndex: c.hello.LastIndex, committed: committed,
		behind: had - min(hello.LastIndex, had),
	}
	if next.behind == 0 {
		next.caughtUp = next.heard
		if !c.caughtUp.IsZero() && !wasAway {
			next.caughtUp = c.caughtUp
		}
	}
	return next
}

// ago is how long ago the peer answered, -1 if it never has.
func (c contact) ago() time.Duration {
	if c.heard.IsZero() {
		return -1
	}
	return time.Since(c.heard)
}

func (c contact) isReachable() bool { return !c.heard.IsZero() && c.ago() < reachableFor }

// runLink asks one peer again and again until ctx ends.
func (p *peers) runLink(ctx context.Context, l *link) {
	defer l.cancel()
	defer l.closeProbe()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-l.wake:
		case <-ctx.Done():
			return
		}
		err := l.connect(ctx, p.node) // may take seconds, so it comes before the samples below
		p.mu.Lock()
		r := p.running // read before the question is sent, so the answer counts for it
		p.mu.Unlock()
		committed := p.node.raft.CommitIndex()

		var hello transport.Hello
		if err == nil {
			hello, err = l.ask(ctx)
		}
		if err == nil {
			p.mu.Lock()
			l.contact = l.contact.next(hello, committed)
			p.countLocked(r, l.member, hello)
			p.mu.Unlock()
		} else if ctx.Err() == nil {
			if errors.Is(err, syscall.ECONNREFUSED) {
				p.mu.Lock()
				l.contact.refused = time.Now()
				p.mu.Unlock()
			}
			l.failed(p.node, err)
		}
		timer.Reset(askInterval)
	}
}

// failed takes note of a question without an answer. A refusal is told once, since somebody
// has to do something about it.
func (l *link) failed(n *Node, err error) {
	n.log.Debug("a peer does not answer", "node", l.peer.ID, "error", err)
	refused, ok := errors.AsType[*transport.RefusedError](err)
	if !ok {
		return
	}
	n.members.handleRefusal(refused)
	if refused.Text != l.refusal {
		l.refusal = refused.Text
		n.log.Warn("a peer refuses this node", "node", l.peer.ID, "reason", refused.Text)
	}
}

// connect opens the connection to the peer, unless it is open.
func (l *link) connect(ctx context.Context, n *Node) (err error) {
	if l.probe == nil {
		to := transport.Target{Address: l.peer.Address, Member: n.members.addressee(l.member, l.peer.Address), RoundTrip: askTimeout}
		l.probe, err = n.transport.ProbeTarget(ctx, to)
	}
	return err
}

// ask sends one probe on the open connection.
func (l *link) ask(ctx context.Context) (hello transport.Hello, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	hello, err = l.probe.Ask(ctx)
	if err != nil {
		l.closeProbe()
	}
	return hello, err
}

func (l *link) closeProbe() {
	if l.probe != nil {
		l.probe.Close()
		l.probe = nil
	}
}
