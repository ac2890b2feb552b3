package cluster

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// StepDown refuses new requests, waits for those in flight, and transfers leadership if
// this node has it. Close the node afterwards. In a lab its faults are healed first.
func (n *Node) StepDown(ctx context.Context) error {
	n.cfg.Lab.Close()
	defer n.leave() // waiting clients are redirected to the next leader, if there is one
	n.proposals.stop()
	if err := n.proposals.wait(ctx); err != nil {
		return err
	}
	if !n.started() || n.raft.State() != raft.Leader || len(n.servers()) < 2 {
		return nil
	}
	return n.transferLeadership(ctx)
}

// transferLeadership transfers leadership to a voter that answers now. Raft by itself would
// choose the one with the longest log by its own knowledge, and that one may be dead.
func (n *Node) transferLeadership(ctx context.Context) error {
	var err error
	for range n.servers() { // the one that was chosen may die just then
		next, unknown := n.peers.longestLog(ctx, n.raft.CurrentTerm())
		if unknown != nil || next.ID == "" {
			return cmp.Or(err, unknown)
		}
		err = n.transferTo(next)
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
	return err
}

// transferTo has Raft transfer leadership to a voter, which takes an election timeout at most. It
// returns early if the node fails or closes.
func (n *Node) transferTo(to raft.Server) error {
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	go func() {
		select {
		case <-n.failed:
			cancel(raft.ErrRaftShutdown)
		case <-ctx.Done():
		}
	}()
	return n.shim.Await(ctx, func() raft.Future { return n.raft.LeadershipTransferToServer(to.ID, to.Address) })
}

// Close stops the node and waits until all its goroutines have ended. Requests in flight
// get their outcome if that is known soon enough, else an [Unknown].
func (n *Node) Close() error {
	n.closeOnce.Do(func() { n.closeError = n.closeAll() })
	return n.closeError
}

func (n *Node) closeAll() error {
	n.cfg.Lab.Close() // what a fault delays goes on now
	n.proposals.stop()
	// Every proposal ends once a quorum confirms it or leadership is lost for
	// want of one. If Raft's main goroutine had to end (see [disk.Guarded]), they never do.
	drain, cancel := context.WithTimeout(context.Background(), 2*n.cfg.HeartbeatTimeout+time.Second)
	if n.Err() == nil {
		n.proposals.wait(drain)
	}
	cancel()
	n.close()
	if n.shim == nil { // the node did not get as far as listening
		n.tasks.Wait()
		return n.stores.Close()
	}
	unplugged := errors.Join(n.shim.Close(), n.transport.Close())
	stop := func() error {
		n.tasks.Wait() // one of them may be starting Raft
		return n.shim.Shutdown()
	}
	if err := n.stores.Hung(); err != nil {
		go stop() // it ends only if the disk works again
		return errors.Join(unplugged, err)
	}
	return errors.Join(unplugged, stop(), n.stores.Close())
}
