package httpapi

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"leasehold/cluster"
	"leasehold/internal/utf8text"
)

// This file makes sure that a request has reached the cluster and the node that its client intended.

// clusterHeader carries a cluster ID. In a response it identifies the node's cluster, and in a
// request it identifies the intended cluster. Two clusters may have leases with the same name, so a
// node must not serve a client of another cluster that has the node's address by mistake.
const clusterHeader = "X-Leasehold-Cluster"

// lifeHeader carries the life ID of the node's cluster in a response. A life is the history of a
// cluster since it was formed or last restored: a restore keeps the cluster ID and changes the life
// ID.
const lifeHeader = "X-Leasehold-Life"

// otherClusterError reports that a request is intended for another cluster.
type otherClusterError struct{ own, requested string }

func (e *otherClusterError) Error() string {
	return fmt.Sprintf("this node belongs to cluster %s, but the request is for cluster %s", e.own, e.requested)
}

// clusterIDs are the values of clusterHeader and lifeHeader.
type clusterIDs struct{ cluster, life []string }

// clusterIDs returns the IDs of the node's cluster, or nil while the node has no cluster. Once the
// IDs are known, they never change.
func (s *Server) clusterIDs() *clusterIDs {
	if ids := s.cachedClusterIDs.Load(); ids != nil {
		return ids
	}
	m := s.backend.Members()
	if m.ClusterID == "" {
		return nil
	}
	ids := &clusterIDs{cluster: []string{m.ClusterID}}
	if m.LifeID != "" {
		ids.life = []string{m.LifeID}
	}
	s.cachedClusterIDs.Store(ids)
	return ids
}

// checkCluster refuses a request that is intended for another cluster.
func (s *Server) checkCluster(r *http.Request) error {
	requested := r.Header.Get(clusterHeader)
	if requested == "" {
		return nil
	}
	if own := s.clusterIDs(); own != nil && own.cluster[0] != requested {
		return &otherClusterError{own.cluster[0], utf8text.Clip(requested)}
	}
	return nil
}

// A new client does not know its cluster's ID. It uses the cluster to which most of its configured
// servers belong. Asking all of them would multiply the load when thousands of clients start
// together, so the client sends their addresses in serversHeader. The leader either confirms them
// with listedHeader, or refuses the request.
const (
	serversHeader = "X-Leasehold-Servers"
	listedHeader  = "X-Leasehold-Listed"
)

var errNotListed = errors.New("this leader cannot confirm that most servers in " + serversHeader + " belong to its cluster")

// confirmServers handles serversHeader. Only a leader does so, because another node may have an
// outdated list of members.
func (s *Server) confirmServers(w http.ResponseWriter, r *http.Request) error {
	list := r.Header.Get(serversHeader)
	if list == "" {
		return nil
	}
	m := s.backend.Members()
	if m.Leader.ID != s.nodeID {
		return nil
	}
	if !mostAreMembers(strings.Split(strings.ReplaceAll(list, " ", ""), ","), m) {
		return errNotListed
	}
	w.Header().Set(listedHeader, "true")
	return nil
}

// mostAreMembers reports whether every majority of the voters includes more than half of the
// addresses. A leader knows only that some majority follows it. The addresses of the remaining
// voters may belong to another cluster by now.
func mostAreMembers(addresses []string, m cluster.Members) bool {
	listed := 0
	for _, member := range m.Members {
		if member.Suffrage == "voter" && slices.Contains(addresses, member.Address) {
			listed++
		}
	}
	minority := m.Voters - m.Majority
	return listed-minority > len(addresses)/2
}

// shouldReconnect reports whether a client that this node cannot serve should retry on a new
// connection. A client that does not use the node's own address may have come through a TCP load
// balancer, and would reach this node again and again on its open connection.
func (s *Server) shouldReconnect(r *http.Request) bool {
	return !strings.EqualFold(r.Host, s.address())
}
