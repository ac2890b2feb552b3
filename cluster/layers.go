package cluster

import (
	"leasehold/cluster/internal/health"
	"leasehold/cluster/internal/membership"
)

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

func (n *Node) membershipConfig() membership.Config {
	return membership.Config{
		Founders:      n.cfg.founders(),
		Join:          n.cfg.Join,
		OnlyFounders:  n.cfg.OnlyFounders,
		Keys:          n.cfg.Keys,
		UsesTLS:       n.cfg.TLS != nil,
		FailoverBound: n.cfg.FailoverBound(),
		Contact:       n.peers.contact,
		Responds:      n.peers.responds,
		Hello:         n.hello,
		StateLevel:    n.stateLevel,
		RaftConfig:    n.raftConfig,
		RemovedError:  func(id string, index uint64) error { return &RemovedError{id, index} },
		DivergedError: newDivergedError,
		StaleError:    func(id, address string) error { return &StaleError{id, address} },
		ConflictError: func(id, detail string) error { return &ConflictError{id, detail} },
	}
}

func newDivergedError(id string, index uint64) error { return &DivergedError{id, index} }
