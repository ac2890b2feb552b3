package cluster

// A restore starts a new life of a cluster. The new life keeps the cluster ID, so that its tokens
// can be compared with earlier ones, but it has a log of its own, and a single initial member with
// a new incarnation. Two lives that run side by side grant the same leases, so they must be told
// apart.

// lifeID returns the ID that all nodes of one life share, or "" if the node has no cluster yet. A
// life with several initial members did not begin with a restore, so the cluster ID names it.
func lifeID(founders map[string]string, clusterID string) string {
	if len(founders) == 1 && clusterID != "" {
		for _, incarnation := range founders {
			return incarnation
		}
	}
	return clusterID
}

// shareFounder reports whether nodes with these initial members belong to the same life.
func shareFounder(a, b map[string]string) bool {
	for id, incarnation := range a {
		if b[id] == incarnation {
			return true
		}
	}
	return false
}
