package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// notServingError says why this node cannot take a request now: it returns *NotLeader if
// another leader is known, else *Unavailable.
func (n *Node) notServingError() error {
	if leader := n.knownLeader(); leader.ID != "" && leader.ID != n.cfg.ID {
		return &NotLeader{leader}
	}
	if cause := n.withdrawal.reason(); cause != nil {
		return &Unavailable{NoLeader, cause.Error()}
	}
	if err := n.noQuorum(); err.Reason == NoQuorum {
		return err
	}
	return n.noLeader()
}

func (n *Node) transferring() *Unavailable {
	return &Unavailable{Transferring, fmt.Sprintf("%s is handing its leadership over", n.cfg.ID)}
}

func (n *Node) noLeader() *Unavailable {
	if waiting := n.waitingFor(); waiting != "" {
		return &Unavailable{NoLeader, "there is no cluster yet: " + waiting}
	}
	return &Unavailable{NoLeader, "no leader is known, an election is under way"}
}

// noQuorum says which voters this node reaches, if they are no majority.
func (n *Node) noQuorum() *Unavailable {
	ids, voters := n.peers.reachable()
	if len(ids) > voters/2 || voters == 0 {
		return n.noLeader()
	}
	return &Unavailable{NoQuorum, fmt.Sprintf("%s reaches %d of %d voters %v, a majority is %d; nothing is granted, renewed, released or expired until more are back",
		n.cfg.ID, len(ids), voters, ids, voters/2+1)}
}

// nextLeader waits briefly for the next leader, so that waiting clients can be redirected
// to it.
func (n *Node) nextLeader(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, nextLeaderTimeout)
	defer cancel()
	tick := time.NewTicker(nextLeaderTimeout / 20)
	defer tick.Stop()
	for {
		err := n.notServingError()
		if n.leaving.Err() != nil && n.leading.Load() != nil {
			err = n.transferring()
		}
		if _, known := errors.AsType[*NotLeader](err); known {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return err
		}
	}
}

const nextLeaderTimeout = 500 * time.Millisecond
