package cluster

import "leasehold/cluster/internal/health"

// Packages health and membership cannot import this package. This file lists all that they get from it.

func (n *Node) healthConfig() health.Config {
	return health.Config{
		HeartbeatTimeout: n.cfg.HeartbeatTimeout,
		FailoverBound:    n.cfg.FailoverBound(),
		MaxRequestDelay:  nextLeaderTimeout,
		Manual:           n.cfg.Manual,
		Machine:          n.machine,
		Applied:          n.Applied,
		LateBatches:      &n.proposer.late,
		Contact:          n.peers.contact,
		Responds:         n.peers.responds,
		ProbeNow:         n.peers.probeNow,
		DivergedError:    newDivergedError,
		Leadership: func() *health.Leadership {
			l := n.leading.Load()
			if l == nil {
				return nil
			}
			return &health.Leadership{Term: l.term, IsServing: l.isServing, End: l.cancel}
		},
	}
}

func newDivergedError(id string, index uint64) error { return &DivergedError{id, index} }
