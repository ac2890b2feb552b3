package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/transport"
)

// # Bootstrap
//
// The initial members of a cluster are called its founders. A founder that has lost its disk
// must not vote again under its old name: it has forgotten entries that a majority, with it,
// had on disk, and with its vote a node without them could be elected. But a wiped folder
// looks just like a fresh one. So the bootstrap leaves a mark on every founder:
//
//  1. A fresh folder gets an incarnation, a random number, which is saved.
//  2. A founder without Raft state asks the others who they are, until all of them have
//     answered and none has formed a cluster.
//  3. It saves the incarnations of all founders, writes its first Raft configuration, and
//     saves that it has formed. From the second step on it tells whoever asks.
//
// If a founder hears that the cluster has formed, it looks for its own incarnation among the
// founders. If it is there, this node is merely late: it has never voted, and goes on with
// step 3, provided that it was started with the same list of founders as the others, since
// that list is entry 1 of every log. If another incarnation is there, the folder was wiped,
// and this node is no member: it can only join; see join.go.
//
// So a cluster forms only once every founder has been up; after that a majority is enough.
// To refuse whenever a peer knows a leader would be simpler, and keep out every founder that
// is merely late.
const formationRetry = 150 * time.Millisecond

func errNoFounders(id string) error {
	return fmt.Errorf("node %s has no data yet: its first start needs the list of the cluster's first members (--cluster), or the address of a member (--join)", id)
}

// formOrJoin makes this node a member: it bootstraps the cluster with the other founders, or
// joins one that exists. It repeats that until it succeeds.
func (n *Node) formOrJoin(ctx context.Context) error {
	for {
		founders, waiting, err := n.findFounders(ctx)
		if err != nil {
			return err
		}
		if founders != nil {
			return n.bootstrap(founders)
		}
		if waiting == "" {
			var joined bool
			if joined, waiting, err = n.tryJoin(ctx); joined || err != nil {
				return err
			}
		}
		n.setWaiting(waiting)
		select {
		case <-time.After(formationRetry):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// findFounders asks every other founder once. It returns the incarnations of all founders if
// they are known, else a sentence that says who is missing. It fails if they can never agree.
// If it returns none of these, there is a cluster without this node.
func (n *Node) findFounders(ctx context.Context) (founders map[string]string, waiting string, err error) {
	if len(n.cfg.Founders) == 0 || n.identity().JoinedAt != 0 {
		return nil, "", nil
	}
	hellos := n.askFounders(ctx)
	me := n.identity()
	for id, h := range hellos {
		if h.Founders[me.ID] != me.Incarnation {
			continue
		}
		if h.Listed != nil && !maps.Equal(h.Listed, n.founderAddresses()) {
			return nil, "", n.errOtherList("the cluster was formed (by "+id+" too)", h.Listed)
		}
		return h.Founders, "", nil // late, but one of them
	}
	founders = map[string]string{me.ID: me.Incarnation}
	for id, h := range hellos {
		switch {
		case h.Formed || h.Founders != nil:
			return nil, "", nil
		case !maps.Equal(h.Listed, n.founderAddresses()):
			return nil, "", n.errOtherList(id+" was started", h.Listed)
		}
		founders[id] = h.Incarnation
	}
	var missing []string
	for _, p := range n.cfg.Founders {
		if founders[p.ID] == "" {
			missing = append(missing, fmt.Sprintf("%s (%s)", p.ID, p.Address))
		}
	}
	if len(missing) > 0 {
		return nil, "the cluster forms when each of its first members has been up once; waiting for " + strings.Join(missing, ", "), nil
	}
	return founders, "", nil
}

// errOtherList says that others were started with another list of first members.
func (n *Node) errOtherList(what string, listed map[string]string) error {
	return fmt.Errorf("%s with another list of first members: %s there, %s here",
		what, formatPeers(peersOf(listed)), formatPeers(n.cfg.Founders))
}

// askFounders asks every other founder who it is and returns the answers that came.
func (n *Node) askFounders(ctx context.Context) map[string]transport.Hello {
	type answer struct {
		id    string
		hello transport.Hello
		err   error
	}
	others := 0
	answers := make(chan answer, len(n.cfg.Founders))
	for _, p := range n.cfg.Founders {
		if p.ID == n.cfg.ID {
			continue
		}
		others++
		go func() {
			hello, err := n.askOnce(ctx, p)
			answers <- answer{p.ID, hello, err}
		}()
	}
	hellos := make(map[string]transport.Hello)
	for range others {
		if a := <-answers; a.err == nil {
			hellos[a.id] = a.hello
		} else {
			n.log.Debug("a founder does not answer", "node", a.id, "error", a.err)
		}
	}
	return hellos
}

// askOnce asks a peer who it is.
func (n *Node) askOnce(ctx context.Context, p Peer) (transport.Hello, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var h transport.Hello
	var refused *transport.RefusedError
	probe, err := n.transport.Probe(ctx, p.Address)
	switch {
	case errors.As(err, &refused): // such as a node of another cluster, which says so
		h = refused.From
	case err != nil:
		return h, err
	default:
		defer probe.Close()
		h = probe.Hello()
	}
	if h.ID != p.ID && p.ID != "" {
		return h, fmt.Errorf("%s answers as %s", p.Address, h.ID)
	}
	return h, nil
}

// hasFormed reports whether this node has a log, or a snapshot in its place. Unlike
// raft.HasExistingState it does not count a term alone: a crash during bootstrap leaves
// that, before the node has ever voted.
func (n *Node) hasFormed() (bool, error) {
	last, err := n.stores.Log.LastIndex()
	if err != nil || last > 0 {
		return last > 0, err
	}
	snapshots, err := n.stores.Snapshots.List()
	return len(snapshots) > 0, err
}

// bootstrap saves the founders and writes the first Raft configuration.
func (n *Node) bootstrap(founders map[string]string) error {
	if err := n.updateIdentity(func(id *Identity) { id.Founders, id.FoundersAt = founders, n.founderAddresses() }); err != nil {
		return err
	}
	// In order of id: this is entry 1 of every founder's log, and must be the same
	// entry, in whichever order the list was given.
	var first raft.Configuration
	for _, p := range sortedPeers(n.cfg.Founders) {
		first.Servers = append(first.Servers, raft.Server{
			Suffrage: raft.Voter, ID: raft.ServerID(p.ID), Address: raft.ServerAddress(p.Address),
		})
	}
	err := raft.BootstrapCluster(n.raftConfig(), n.stores.Log, n.stores.Stable, n.stores.Snapshots, n.shim, first)
	if errors.Is(err, raft.ErrCantBootstrap) {
		// BootstrapCluster writes a term and then the configuration, and refuses if there
		// is a term. An earlier attempt ended between the two (see hasFormed): finish it.
		err = n.stores.Log.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(first)})
	}
	if err != nil {
		return fmt.Errorf("the first configuration cannot be saved: %w", err)
	}
	return n.updateIdentity(func(id *Identity) { id.Formed = true })
}

// checkSameCluster refuses to start a node whose peers belong to another cluster.
func (n *Node) checkSameCluster(ctx context.Context) error {
	me := n.identity()
	if me.ClusterID == "" {
		return nil
	}
	for id, h := range n.askFounders(ctx) {
		if h.ClusterID != "" && h.ClusterID != me.ClusterID {
			return fmt.Errorf("%s belongs to cluster %s and this node's data to cluster %s", id, h.ClusterID, me.ClusterID)
		}
	}
	return nil
}

// founderAddresses returns the addresses of the founders that this node was started with, by id.
func (n *Node) founderAddresses() map[string]string {
	listed := make(map[string]string, len(n.cfg.Founders))
	for _, p := range n.cfg.Founders {
		listed[p.ID] = p.Address
	}
	return listed
}

func peersOf(listed map[string]string) []Peer {
	var peers []Peer
	for id, address := range listed {
		peers = append(peers, Peer{id, address})
	}
	return peers
}
