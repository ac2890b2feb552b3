package httpapi

import (
	"fmt"
	"net/http"

	"leasehold/utf8text"
)

// clusterHeader names a cluster: in an answer that of the node, in a request the one that
// it is for. Two clusters may have leases of the same name, so a client whose list of
// servers has a node of another cluster must not be served by it.
const clusterHeader = "X-Leasehold-Cluster"

// lifeHeader names the life of the node's cluster in a response. A restore keeps the cluster ID
// and starts a new life.
const lifeHeader = "X-Leasehold-Life"

// otherClusterError: the request is for another cluster.
type otherClusterError struct{ own, requested string }

func (e *otherClusterError) Error() string {
	return fmt.Sprintf("this node is of cluster %s, the request is for cluster %s", e.own, e.requested)
}

// clusterIDs are the values of clusterHeader and lifeHeader.
type clusterIDs struct{ cluster, life []string }

// clusterIDs returns nil as long as the node has no cluster. The result never changes after that.
func (s *Server) clusterIDs() *clusterIDs {
	if ids := s.clusterValue.Load(); ids != nil {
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
	s.clusterValue.Store(ids)
	return ids
}

// checkCluster refuses a request that is for another cluster.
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
