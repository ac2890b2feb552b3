package membership

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"leasehold/cluster/disk"
	"leasehold/cluster/internal/replica"
	"leasehold/transport"
)

// If an IP address is reused while a DNS cache still has it, a probe reaches a node of an unrelated
// cluster. This file recognizes such strangers by the address that they advertise, so that neither
// node stops or joins the other.

// isAddressOf reports whether a dial of an address was meant for the node that advertises another
// address, given that it has reached that node. The two may be spelled differently, unless the dial
// has depended on DNS.
func isAddressOf(dialed, advertised string) bool {
	if strings.EqualFold(dialed, advertised) {
		return true
	}
	dialedIP, dialedPort := splitIP(dialed)
	advertisedIP, advertisedPort := splitIP(advertised)
	return dialedIP.IsValid() && dialedPort == advertisedPort && (dialedIP == advertisedIP || !advertisedIP.IsValid())
}

// splitIP splits an address. The IP address is invalid if the host is a name other than localhost.
func splitIP(address string) (ip netip.Addr, port string) {
	host, port, _ := net.SplitHostPort(address)
	if strings.EqualFold(host, "localhost") || host == "::1" {
		host = "127.0.0.1"
	}
	ip, _ = netip.ParseAddr(host)
	return ip, port
}

// checkResponder returns an error if a response from an address may come from a stranger. Such a
// response counts as silence.
func (m *Manager) checkResponder(address string, h transport.Hello) error {
	cfg := &m.cfg
	if isAddressOf(address, h.Address) || h.Listed[h.ID] == address || shareFounder(m.node.Identity().Founders, h.Founders) {
		return nil
	}
	if life := m.listedLife.Load(); life != nil && shareFounder(*life, h.Founders) {
		return nil
	}
	// An address in --join may be a name for all nodes, or a load balancer. Only a --cluster list that
	// names other nodes can show that the cluster behind such an address is the wrong one.
	knows := func(p replica.Peer) bool { return p.Address == h.Address || p.Address == h.Listed[p.ID] }
	if slices.Contains(cfg.Join, address) && (h.Founders == nil || len(cfg.Founders) < 2 || slices.ContainsFunc(cfg.Founders, knows)) {
		return nil
	}
	if h.Incarnation == m.node.Identity().Incarnation {
		return errors.New("that address leads to this node itself, so check --id and --address")
	}
	return fmt.Errorf("the node at that address is %s with the address %s", h.ID, h.Address)
}

// ErrOtherCluster means that a node is a cluster of its own, although its --join leads to another cluster.
var ErrOtherCluster = errors.New("--join has led to another cluster")

// checkJoin handles a starting member whose --join leads to another cluster instead of its own. A node that
// is alone must not start, because it would grant leases beside that cluster. It saves the addresses, so that
// a restart during a silence does not undo the refusal. Any other node only warns, because the address may
// be outdated, and its own cluster may need its vote.
func (m *Manager) checkJoin(responses []probeResponse) error {
	me, others := m.node.Identity(), m.otherClustersIn(responses)
	isAlone := len(m.serversAtStart) == 1 && m.isOnlyVoter()
	mustRefuse := isAlone && !isTrial(me.Founders, me.ClusterID)
	// A restored node has the old addresses in --join, so a stranger behind a name must not keep it down.
	isRestored := isRestoredID(LifeID(me.Founders, me.ClusterID))
	var refused []string
	for _, address := range m.cfg.Join {
		isAt := func(r probeResponse) bool {
			return r.address == address && (!isRestored || isAddressOf(address, r.hello.Address))
		}
		if slices.Contains(me.RefusedJoin, address) || mustRefuse && slices.ContainsFunc(others, isAt) {
			refused = append(refused, address)
		}
	}
	if !slices.Equal(refused, me.RefusedJoin) {
		if err := m.node.UpdateIdentity(func(id *disk.Identity) { id.RefusedJoin = refused }); err != nil {
			return err
		}
	}
	if len(refused) > 0 {
		return fmt.Errorf("%w at %s, but this node is the only member of cluster %s. To join, use an empty data directory; to keep this node's cluster, omit --join",
			ErrOtherCluster, strings.Join(refused, ", "), me.ClusterID)
	}
	if len(others) > 0 {
		m.node.Log.Warn("--join is ignored, because this node's data belongs to a different cluster; correct --join, or use an empty data directory to join that cluster",
			"address", others[0].address, "its_cluster", others[0].hello.ClusterID, "own_cluster", me.ClusterID)
	}
	return nil
}

// otherClustersIn returns the responses of other clusters at the addresses of --join. It returns none if
// --join also leads to this node's own cluster.
func (m *Manager) otherClustersIn(responses []probeResponse) (others []probeResponse) {
	me := m.node.Identity()
	for _, r := range responses {
		switch h := r.hello; {
		case !slices.Contains(m.cfg.Join, r.address):
		case isOtherCluster(me, h):
			others = append(others, r)
		case h.ClusterID == me.ClusterID && h.Incarnation != me.Incarnation: // A name may also lead to this node itself.
			return nil
		}
	}
	return others
}

// noteListedLife lets a --cluster list use other names than the members advertise. If two of its
// addresses lead to nodes with the listed IDs that belong together, they count as this cluster.
func (m *Manager) noteListedLife(responses []probeResponse) {
	var listed []transport.Hello
	for _, r := range responses {
		if !slices.Contains(m.cfg.Founders, replica.Peer{ID: r.hello.ID, Address: r.address}) {
			continue
		}
		agrees := func(h transport.Hello) bool { return h.ID != r.hello.ID && shareFounder(h.Founders, r.hello.Founders) }
		if slices.ContainsFunc(listed, agrees) {
			m.listedLife.Store(&r.hello.Founders)
			return
		}
		listed = append(listed, r.hello)
	}
	m.listedLife.Store(nil)
}

// isTrial reports whether a cluster was made by a restore with a new cluster ID, which marks it by
// using that ID as the incarnation of its first node. A trial may reuse the node IDs and addresses of
// the real cluster, so it responds to no other cluster, makes no claims, and is joined only by --join.
func isTrial(founders map[string]string, clusterID string) bool {
	return len(founders) == 1 && clusterID != "" && LifeID(founders, clusterID) == clusterID
}

// strayProbe is a probe that named this node's ID, but another address. The node forms no cluster
// while such probes arrive, and does not join the cluster of their sender either.
type strayProbe struct {
	from transport.Hello
	at   time.Time
}
