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

	"leasehold/cluster/internal/replica"
	"leasehold/internal/oserr"
	"leasehold/transport"
)

// peers is this node's view of the other nodes. It probes each of them at a fixed interval, which
// shows whether the node is reachable. It also probes immediately when a read must rule out a newer
// leader (readindex.go), and when the leader may have failed (health/fastfailover.go).
type peers struct {
	node *Node

	mu      sync.Mutex // guards the fields below
	links   map[string]*link
	next    *round // the round of probes that new reads join (readindex.go); nil if no read waits
	running *round // the round of probes in progress; nil if there is none
}

func newPeers(n *Node) *peers {
	return &peers{node: n, links: make(map[string]*link)}
}

// run keeps one link to each other member. When ctx ends, it waits for all links to stop.
func (p *peers) run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	tick := time.NewTicker(replica.ProbeInterval)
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
	for _, s := range p.node.replica.Servers() {
		peer := Peer(replica.PeerOf(s.ID, s.Address))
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
		default: // The link already has a pending request.
		}
	}
}

// reachable returns the IDs of the voters that respond, including this node, and the total number
// of voters.
func (p *peers) reachable() (ids []string, voters int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.node.replica.Servers() {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		id := replica.NodeID(s.ID)
		if id == p.node.cfg.ID {
			ids = append(ids, id)
		} else if l := p.links[id]; l != nil && l.contact.IsReachable() {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids, voters
}

// silentVoters returns the IDs of the voters that do not respond.
func (p *peers) silentVoters() (ids []string) {
	for _, s := range p.node.replica.Servers() {
		if id := replica.NodeID(s.ID); s.Suffrage == raft.Voter && !p.responds(id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// status lists the peers, sorted by ID.
func (p *peers) status() []PeerStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	var all []PeerStatus
	for _, l := range p.links {
		all = append(all, PeerStatus{Peer: l.peer, Reachable: l.contact.IsReachable(), LastHeard: l.contact.Ago()})
	}
	slices.SortFunc(all, func(a, b PeerStatus) int { return strings.Compare(a.ID, b.ID) })
	return all
}

// contact returns what the latest probes showed about a peer, or the zero value.
func (p *peers) contact(id string) replica.Contact {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l := p.links[id]; l != nil {
		return l.contact
	}
	return replica.Contact{}
}

// earlierIndex returns the last log index that a peer reported one probe ago, or 0 if it is
// unknown.
func (p *peers) earlierIndex(id string) uint64 { return p.contact(id).EarlierIndex }

// behind returns the number of committed entries that a peer lacked in its latest response.
func (p *peers) behind(id string) uint64 { return p.contact(id).Behind }

// responds reports whether a member has responded recently. It is always true for this node.
func (p *peers) responds(id string) bool {
	reachable, _ := p.lastHeard(id)
	return reachable
}

// lastHeard is like responds, and also returns the time since the last response, or -1 if there was
// none.
func (p *peers) lastHeard(id string) (reachable bool, ago time.Duration) {
	if id == p.node.cfg.ID {
		return true, 0
	}
	c := p.contact(id)
	return c.IsReachable(), c.Ago()
}

// link is the probe connection to one peer.
type link struct {
	peer    Peer
	member  raft.ServerID // tells apart successive members with the same node ID
	wake    chan struct{} // capacity 1; triggers an immediate probe
	cancel  context.CancelFunc
	probe   *transport.Probe // used only by runLink; nil while there is no connection
	contact replica.Contact  // guarded by peers.mu
	refusal string           // the last refusal that was logged; used only by runLink

	failingSince time.Time // zero if the last probe has succeeded; used only by runLink

	confirmed  uint64    // the index that the peer had confirmed at its last response; guarded by peers.mu
	progressAt time.Time // when the peer last made progress or had nothing to store; guarded by peers.mu
}

// stuckAfter is how long a follower may lack entries without making progress. It is long enough for a
// request to time out and to be sent again.
const stuckAfter = 10 * time.Second

// stuckFor returns how long a follower has responded to probes without storing the entries that it lacks,
// for example because its link drops large packets. It returns 0 if that time is shorter than stuckAfter.
func (p *peers) stuckFor(id string) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.links[id]
	if l == nil || !l.contact.IsReachable() || time.Since(l.progressAt) < stuckAfter {
		return 0
	}
	return time.Since(l.progressAt)
}

// trackProgress updates progressAt when a peer responds, before l.contact changes. Only a leader can judge
// progress, and only while the peer responds, so the time starts anew after an election or a silence.
func (p *peers) trackProgress(l *link) {
	n := p.node
	confirmed, _ := n.shim.Confirmed(l.member)
	lacksEntries := n.raft.State() == raft.Leader && confirmed < n.shim.StoredIndex()
	receivedAt := n.shim.LastProgress(l.member) // a part of a snapshot or of a large request

	p.mu.Lock()
	defer p.mu.Unlock()
	isAdvancing := confirmed != l.confirmed || receivedAt.After(l.progressAt)
	if isAdvancing || !lacksEntries || !l.contact.IsReachable() {
		l.progressAt = time.Now()
	}
	l.confirmed = confirmed
}

// nextContact returns the contact after another response. The probe was sent at the time asked, and
// committed is this node's commit index at that time.
func nextContact(c replica.Contact, hello transport.Hello, asked time.Time, committed uint64) replica.Contact {
	expected, wasUnreachable := c.Committed, !c.IsReachable()
	if wasUnreachable { // The peer may lack everything that was committed in the meantime.
		expected = committed
	}
	next := replica.Contact{
		Asked: asked, Heard: time.Now(), Hello: hello, EarlierIndex: c.Hello.LastIndex, Committed: committed,
		Behind: expected - min(hello.LastIndex, expected),
	}
	// Under load, a peer whose disk is only somewhat slower than the others is always a little behind.
	if next.Behind == 0 || next.Behind <= maxLag && next.WorkTime() < replica.SlowVoter {
		next.CaughtUp = next.Heard
		if !c.CaughtUp.IsZero() && !wasUnreachable {
			next.CaughtUp = c.CaughtUp
		}
	}
	return next
}

// runLink probes one peer repeatedly until ctx ends.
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
		err := l.connect(ctx, p.node) // This may take seconds, so read p.running and the commit index afterwards.
		p.mu.Lock()
		r := p.running // The response counts only for a round that began before the probe was sent.
		p.mu.Unlock()
		asked, committed := time.Now(), p.node.raft.CommitIndex()

		var hello transport.Hello
		if err == nil {
			hello, err = l.sendProbe(ctx)
		}
		if err == nil {
			p.trackProgress(l)
			p.mu.Lock()
			l.contact = nextContact(l.contact, hello, asked, committed)
			p.countLocked(r, l.member, hello)
			p.mu.Unlock()
			l.succeeded(p.node)
		} else if ctx.Err() == nil {
			p.mu.Lock()
			l.recordFailureLocked(err)
			p.mu.Unlock()
			l.failed(p.node, err)
		}
		timer.Reset(pauseAfterProbe(asked))
	}
}

// recordFailureLocked records what a failed probe shows about the peer's address.
func (l *link) recordFailureLocked(err error) {
	if oserr.Is(err, syscall.ECONNREFUSED) {
		l.contact.ConnRefusedAt = time.Now()
	}
	if refused, ok := errors.AsType[*transport.RefusedError](err); ok {
		h := refused.From
		if isEmpty := h.Founders == nil && !h.Formed; isEmpty && h.Address == l.peer.Address {
			l.contact.EmptiedAt = time.Now()
		}
	}
}

// pauseAfterProbe returns the time until a link's next probe. On a fast link, the probes move to the
// multiples of the interval, so that an idle node wakes only once for all its links. They move in
// small steps, and not at all on a slow link, because a peer needs the pause to catch up: its progress
// is judged by what was in the log one probe ago (see replica.Contact).
func pauseAfterProbe(asked time.Time) time.Duration {
	now := time.Now()
	if now.Sub(asked) > replica.ProbeInterval/10 {
		return replica.ProbeInterval
	}
	untilMultiple := now.Truncate(replica.ProbeInterval).Add(replica.ProbeInterval).Sub(now)
	return max(untilMultiple, replica.ProbeInterval*3/4)
}

// notableSilence is how long probes must have failed for the peer's return to be logged.
const notableSilence = 3 * time.Second

// succeeded logs the end of a failure. That event also makes the log show the next failure in full.
func (l *link) succeeded(n *Node) {
	if !l.failingSince.IsZero() && time.Since(l.failingSince) >= notableSilence {
		n.log.Info("a peer responds again", "node", l.peer.ID)
	}
	l.failingSince = time.Time{}
}

// failed handles a probe that got no response. If the peer refuses this node, the operator must
// act, so the reason is logged as a warning, once.
func (l *link) failed(n *Node, err error) {
	n.log.Debug("a peer does not respond", "node", l.peer.ID, "error", err)
	if l.failingSince.IsZero() {
		l.failingSince = time.Now()
	}
	refused, ok := errors.AsType[*transport.RefusedError](err)
	if !ok {
		return
	}
	n.members.HandleRefusal(refused)
	if refused.Text != l.refusal {
		l.refusal = refused.Text
		n.log.Warn("a peer refuses this node", "node", l.peer.ID, "reason", refused.Text)
	}
}

// connect opens the connection to the peer, unless it is open.
func (l *link) connect(ctx context.Context, n *Node) (err error) {
	if l.probe == nil {
		to := transport.Target{Address: l.peer.Address, Member: n.members.Addressee(l.member, l.peer.Address), RoundTrip: replica.ProbeTimeout}
		l.probe, err = n.replica.Transport.ProbeTarget(ctx, to)
	}
	return err
}

// sendProbe sends one probe on the open connection.
func (l *link) sendProbe(ctx context.Context) (hello transport.Hello, err error) {
	ctx, cancel := context.WithTimeout(ctx, replica.ProbeTimeout)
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
