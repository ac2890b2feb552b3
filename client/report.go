package client

import (
	"context"
	"fmt"
	"slices"
	"sync"
)

// maxReports is how many errors are kept while Config.OnError is busy.
const maxReports = 64

// reporter passes background errors to Config.OnError. Reporting only appends to a queue, which a
// goroutine drains for as long as it is not empty. No part of the client waits for that goroutine,
// so the hook can neither delay a renewal nor deadlock by calling the client.
type reporter struct {
	hook func(error) // nil discards all errors

	mu       sync.Mutex // guards what follows
	queue    []error
	draining bool
}

// report queues an error. A full queue drops its oldest error.
func (r *reporter) report(err error) {
	if r.hook == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.queue) == maxReports {
		r.queue = slices.Delete(r.queue, 0, 1)
	}
	r.queue = append(r.queue, err)
	if !r.draining {
		r.draining = true
		go r.drain()
	}
}

func (r *reporter) drain() {
	for err := r.next(); err != nil; err = r.next() {
		r.hook(err)
	}
}

// next removes the oldest error from the queue. If there is none, draining ends.
func (r *reporter) next() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.draining = len(r.queue) > 0; !r.draining {
		return nil
	}
	err := r.queue[0]
	r.queue = slices.Delete(r.queue, 0, 1)
	return err
}

// reportWait reports why a wait for a lease makes no progress, both to Config.OnError and to the
// function that [WithTrouble] has put into ctx.
func (c *Client) reportWait(ctx context.Context, name string, err error) {
	c.reporter.report(fmt.Errorf("wait for %s: %w", name, err))
	if tell, _ := ctx.Value(troubleKey{}).(func(error)); tell != nil {
		tell(err)
	}
}
