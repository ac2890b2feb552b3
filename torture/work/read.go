package work

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"leasehold/client"
)

// readTimeout is how long a reader waits for a response before it sends a new read to the node.
const readTimeout = 400 * time.Millisecond

// read continuously reads leases from every node. A node that resumes after a pause or a partition
// therefore finds a read that was sent after another leader took over. The node must not serve that
// read from its outdated state, unless it is a stale read.
func read(ctx context.Context, w *Worker) error {
	var all sync.WaitGroup
	errs := make([]error, len(w.cfg.Servers))
	for i, node := range w.cfg.Servers {
		reader := *w
		reader.rand = rand.New(rand.NewPCG(w.cfg.Seed, uint64(1000+i)))
		all.Go(func() { errs[i] = reader.readFrom(ctx, node) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// readFrom sends stale and linearizable reads to one node. The linearizable reads use the leases
// whose holders change most often, so that an outdated response is likely to be detected.
func (w *Worker) readFrom(ctx context.Context, node string) error {
	nodes := time.Duration(len(w.cfg.Servers))
	for Sleep(ctx, w.between(40*time.Millisecond*nodes, 240*time.Millisecond*nodes)) {
		for late := true; late; {
			// Each read needs a new client, because a client that knows the members leaves a silent node.
			api, err := client.NewAPI(w.config([]string{node}))
			if err != nil {
				return err
			}
			readCtx, cancel := context.WithTimeout(ctx, readTimeout)
			if w.oneIn(4) {
				_, _ = api.Lease(readCtx, w.name(), client.Stale)
			} else {
				_, _ = api.Lease(readCtx, w.contendedName(), client.Linearizable)
			}
			late = readCtx.Err() != nil && ctx.Err() == nil
			cancel()
			_ = api.Close()
		}
	}
	return nil
}
