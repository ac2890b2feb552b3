package cluster

import (
	"context"
	"errors"
	"time"
)

// StepDown refuses new requests, waits for those in flight, and transfers leadership if
// this node has it. Close the node afterwards. In a lab its faults are healed first.
//
// No grant expires at this node afterwards, because expiries are refused like all other proposals.
func (n *Node) StepDown(ctx context.Context) error {
	n.cfg.Lab.Close()
	defer n.leave() // waiting clients are redirected to the next leader, if there is one
	n.proposals.stop()
	if err := n.proposals.wait(ctx); err != nil {
		return err
	}
	l := n.leading.Load()
	if l == nil || majorityOf(n.servers()) == 1 {
		return nil
	}
	err := l.transfer(ctx, "")
	if unknown, ok := errors.AsType[*Unknown](err); ok {
		return unknown.Cause
	}
	return err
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
