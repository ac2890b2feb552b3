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

// transferTo has Raft transfer leadership to a voter, which takes an election timeout at most. If
// Raft's main goroutine ends before it looks at the request, because its disk hangs or the node
// closes, Raft would never answer: this future has no channel that ends it then. So it gets
// one here.
func (n *Node) transferTo(to raft.Server) error {
	future := n.raft.LeadershipTransferToServer(to.ID, to.Address)
	answered, over := make(chan struct{}), make(chan struct{})
	defer close(answered)
	go func() {
		select {
		case <-n.failed:
		case <-n.closing.Done():
		case <-answered:
		}
		close(over)
	}()
	setShutdownCh(future, over)
	return future.Error()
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
	var down raft.Future
	if n.raftTransport != nil {
		if n.started() {
			down = n.raft.Shutdown()
		}
		n.raftTransport.Close()
		n.raftTransport.CloseStreams()
	}
	var errs []error
	if n.transport != nil {
		errs = append(errs, n.transport.Close())
	}
	if err := n.stores.Hung(); err != nil {
		return errors.Join(append(errs, err)...) // the goroutines that write would never end
	}
	n.tasks.Wait()
	if down == nil && n.started() { // Raft was started meanwhile
		down = n.raft.Shutdown()
	}
	if down != nil {
		errs = append(errs, down.Error())
		n.raftTransport.replication.tasks.Wait()
	}
	close(n.stopped)
	return errors.Join(append(errs, n.stores.Close())...)
}
