package cluster

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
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
