package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	urfave "github.com/urfave/cli/v2"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

func (p *program) statusCommand() *urfave.Command {
	a := newAccess()
	return &urfave.Command{
		Name:      "status",
		Usage:     "show the status that each node reports",
		UsageText: "leasehold status [--server HOST:PORT,…]",
		Description: `Queries the given nodes and all members that they know. A node that does not respond also
gets a row. These columns follow the ID and the address of each node:

  ROLE          the node's Raft role, such as leader or follower; "unreachable" if the node
                did not respond, and "refuses" if it refused the request
  TERM          the node's current term
  LEADER        the node that this node believes to be the leader
  COMMIT        the highest log index that the node knows to be committed; a follower is
                often one entry behind the leader
  APPLIED       the index of the last entry that the node has applied to its lease table;
                entries that the Raft library writes for itself, such as changes of the
                members, advance COMMIT but not APPLIED
  SNAPSHOT      the log index of the node's latest snapshot
  HASH          the state hash; nodes with the same APPLIED must have the same hash
  LAST CONTACT  the time since the node last heard from a leader
  LEASES        the number of leases that are held or in a lock delay

Restoring a backup creates an independent copy of the cluster, called a "life". Two lives can
grant the same lease, so the command exits with 1 if it finds more than one. Otherwise it
exits with 0 if any node responds.`,
		Flags:  a.flags(),
		Action: func(c *urfave.Context) error { return p.status(c, a) },
	}
}

func (p *program) status(c *urfave.Context, a *access) error {
	if err := noArguments(c); err != nil {
		return err
	}
	cfg, err := p.config(c, a)
	if err != nil {
		return err
	}
	cl, err := client.NewAPI(cfg)
	if err != nil {
		return asUsageError(c, err)
	}
	defer cl.Close()
	nodes := p.surveyNodes(c.Context, a, cl)
	if a.json {
		err = p.printNodesJSON(nodes)
	} else {
		err = p.printNodes(nodes, quorumNotes(nodes, membersUnlessLed(c.Context, cfg, nodes)))
	}
	if err != nil {
		return err
	}
	for _, n := range nodes {
		if n.err == nil {
			return checkOneLife(nodes)
		}
	}
	return noResponseError(c.Context, nodes)
}

// checkOneLife returns an error if two nodes belong to different lives of the same cluster.
func checkOneLife(nodes []node) error {
	first := make(map[string]node) // by cluster ID
	for _, n := range nodes {
		if n.err != nil || n.status.LifeID == "" {
			continue
		}
		other, seen := first[n.status.ClusterID]
		if !seen {
			first[n.status.ClusterID] = n
		} else if other.status.LifeID != n.status.LifeID {
			return fmt.Errorf("%s at %s (life %s) and %s at %s (life %s) are different lives of one cluster, and can grant the same lease twice; "+
				"stop the obsolete life (the later restore has the higher indexes), and start its nodes on empty data directories with --join",
				other.ID, other.Address, other.status.LifeID, n.ID, n.Address, n.status.LifeID)
		}
	}
	return nil
}

// membersUnlessLed requests the members, because a status does not say which peers are voters. It
// returns no members if no node has responded, or if a known leader has responded. Outside manual
// mode, a leader without a quorum soon steps down.
func membersUnlessLed(ctx context.Context, cfg client.Config, nodes []node) (members wire.Cluster) {
	responds := func(n node) bool { return n.err == nil }
	isLed := func(n node) bool {
		isItsLeader := func(other node) bool { return other.status.ID == n.status.Leader.ID }
		return n.status.Leader != nil && !n.status.Manual && slices.ContainsFunc(nodes, isItsLeader)
	}
	if !slices.ContainsFunc(nodes, responds) || slices.ContainsFunc(nodes, isLed) {
		return members
	}
	cfg.Servers = slices.Clone(cfg.Servers)
	for _, n := range nodes { // do not wait for a silent node a second time
		cfg.Servers = slices.DeleteFunc(cfg.Servers, func(server string) bool { return withoutScheme(server) == n.Address && !responds(n) })
	}
	if cl, err := client.NewAPI(cfg); err == nil {
		defer cl.Close()
		ctx, cancel := context.WithTimeout(ctx, client.DefaultTryTimeout)
		defer cancel()
		members, _ = cl.Cluster(ctx) // the table is useful without the members
	}
	return members
}

// quorumNotes says if none of the nodes that have responded reaches a majority of the voters, or else
// which leaders do not.
func quorumNotes(nodes []node, c wire.Cluster) (notes []string) {
	most := 0
	for _, n := range nodes {
		reached := 0
		for _, m := range c.Members {
			reaches := func(peer wire.PeerStatus) bool { return peer.ID == m.ID && peer.Reachable }
			if m.Suffrage == "voter" && (m.ID == n.status.ID || slices.ContainsFunc(n.status.Peers, reaches)) {
				reached++
			}
		}
		most = max(most, reached)
		if n.status.Role == "leader" && reached < c.Majority {
			notes = append(notes, fmt.Sprintf("the leader %s reaches %d of %d voters, but a majority is %d", n.ID, reached, c.Voters, c.Majority))
		}
	}
	if most >= c.Majority {
		return notes
	}
	return []string{fmt.Sprintf("the nodes that responded have no quorum: each reaches at most %d of %d voters, but a majority is %d", most, c.Voters, c.Majority)}
}

// printNodes prints a table of the nodes. The given notes come first below it.
func (p *program) printNodes(nodes []node, notes []string) error {
	t := newTable(p.stdout)
	t.row("ID", "ADDRESS", "ROLE", "TERM", "LEADER", "COMMIT", "APPLIED", "SNAPSHOT", "HASH", "LAST CONTACT", "LEASES")
	for _, n := range nodes {
		id := cmp.Or(n.ID, "?")
		if n.err != nil {
			role := "unreachable"
			if n.refuses() {
				role = "refuses"
			}
			t.row(id, n.Address, role, "-", "-", "-", "-", "-", "-", "-", "-")
			notes = append(notes, errorDetail(n.err))
			continue
		}
		s := n.status
		leader, contact := "none", "never"
		if s.Leader != nil {
			leader = s.Leader.ID
		}
		if s.LastContactMillis != nil {
			contact = span(time.Duration(*s.LastContactMillis) * time.Millisecond)
		}
		t.row(id, n.Address, s.Role, number(s.Term), leader, number(s.CommitIndex), number(s.AppliedIndex),
			number(s.SnapshotIndex), s.StateHash, contact, number(s.Leases))
		if s.Waiting != "" {
			notes = append(notes, id+" is waiting: "+s.Waiting)
		}
		notes = append(notes, labNotes(s)...)
	}
	for _, note := range slices.Concat(slices.Compact(notes), otherClusters(nodes), differentKeys(nodes), replacedLeaders(nodes)) {
		t.row(note)
	}
	return t.flush()
}

// labNotes describes the active faults of a node in lab mode. Lab mode itself is worth a note, except
// in a local cluster that exists for experiments (--lab-control).
func labNotes(s wire.Status) (notes []string) {
	if s.Lab && !s.Control && len(s.Faults) == 0 {
		return []string{s.ID + " is in lab mode (--lab) and has no active faults"}
	}
	for _, f := range s.Faults {
		left := span(time.Duration(f.RemainingMillis) * time.Millisecond)
		notes = append(notes, fmt.Sprintf("%s is in lab mode (--lab) and has the fault %s: %s, %s left", s.ID, f.ID, f.Fault, left))
	}
	return notes
}

// otherClusters reports the nodes that belong to a different cluster than the first node that
// responded.
func otherClusters(nodes []node) (remarks []string) {
	var first *wire.Status
	for i, n := range nodes {
		switch {
		case n.err != nil || n.status.ClusterID == "": // no response, or not in a cluster yet
		case first == nil:
			first = &nodes[i].status
		case n.status.ClusterID != first.ClusterID:
			remarks = append(remarks, fmt.Sprintf("%s at %s belongs to a different cluster than %s, and clusters do not share leases; list only the nodes of one cluster",
				n.ID, n.Address, first.ID))
		}
	}
	return remarks
}

// replacedLeaders reports the nodes that claim to lead although a later term has a leader. That is
// normal: a leader that was paused or partitioned finds out shortly afterwards.
func replacedLeaders(nodes []node) (remarks []string) {
	var leaders []node
	for _, n := range nodes {
		if n.err == nil && n.status.Role == "leader" {
			leaders = append(leaders, n)
		}
	}
	slices.SortStableFunc(leaders, func(a, b node) int { return cmp.Compare(b.status.Term, a.status.Term) })
	for _, old := range leaders {
		latest := leaders[slices.IndexFunc(leaders, func(n node) bool {
			return n.status.ClusterID == old.status.ClusterID && n.status.LifeID == old.status.LifeID
		})]
		if old.status.Term < latest.status.Term {
			remarks = append(remarks, fmt.Sprintf("%s was replaced by %s, the leader of term %d, but has not noticed yet; it cannot grant leases",
				old.ID, latest.ID, latest.status.Term))
		}
	}
	return remarks
}

// unreachableNode is the JSON output for a node that did not respond.
type unreachableNode struct {
	ID      string `json:"id,omitempty"`
	Address string `json:"address"`
	Role    string `json:"role"` // "unreachable"
	Detail  string `json:"detail"`
}

func (p *program) printNodesJSON(nodes []node) error {
	objects := make([]any, len(nodes))
	for i, n := range nodes {
		objects[i] = n.status
		if n.err != nil {
			objects[i] = unreachableNode{n.ID, n.Address, "unreachable", errorDetail(n.err)}
		}
	}
	return printLines(p, objects)
}
