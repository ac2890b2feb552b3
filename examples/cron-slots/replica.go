package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"leasehold/client"
	"leasehold/fence"
)

// finishTimeout is the time limit for writing a result.
const finishTimeout = 10 * time.Second

// leaseName returns the name of a job's lease. The token check uses the same name for the resource.
func leaseName(job string) string { return "cron/" + job }

// replica runs the job whenever it holds the lease.
//
// The job has a single lease, not one lease per slot. With one lease per slot, nine of ten replicas
// would send a useless request for every slot. A late replica would also acquire the lease of a
// finished slot, because a free lease does not show whether the work has been done. One lease per
// slot suits work that may run on several replicas at the same time.
type replica struct {
	settings
	records *records
	events  *json.Encoder
}

// event is one line of a replica's output.
type event struct {
	Replica string `json:"replica"`
	Kind    kind   `json:"kind"`
	Token   uint64 `json:"token"`
	Slot    string `json:"slot,omitempty"`
	Why     string `json:"why,omitempty"`
}

type kind string

const (
	leads   kind = "leads"   // the replica has acquired the lease
	begins  kind = "begins"  // the replica has recorded an attempt and is running the job
	done    kind = "done"    // the replica has recorded the result
	refused kind = "refused" // the database has rejected a write with a stale token
	lost    kind = "lost"    // the replica has lost the lease, or cannot campaign for it
	allDone kind = "alldone" // the last slot of the schedule has a result
)

// replicate is the main function of a replica. It campaigns for the lease until ctx is canceled.
func (s settings) replicate(ctx context.Context, out io.Writer) error {
	records, err := s.openRecords(ctx)
	if err != nil {
		return err
	}
	defer records.close()
	if err := records.create(ctx); err != nil {
		return fmt.Errorf("create the tables: %w", err)
	}
	c, err := client.New(client.Config{Servers: s.serverList(), Holder: client.NewHolder()})
	if err != nil {
		return err
	}
	defer c.Close()
	r := &replica{settings: s, records: records, events: json.NewEncoder(out)}
	err = c.Elect(ctx, leaseName(s.job), client.ElectOptions{
		TTL: s.ttl, Value: s.name,
		OnError: func(err error) { r.emit(event{Kind: lost, Why: err.Error()}) },
	}, r.lead)
	if ctx.Err() != nil { // the replica was asked to stop
		return nil
	}
	return err
}

// lead runs while the replica holds the lease. It returns nil, which makes Elect campaign again.
func (r *replica) lead(ctx context.Context, l *client.Lease) error {
	r.emit(event{Kind: leads, Token: l.Token()})
	at, err := r.workThrough(ctx, l)
	switch {
	case errors.Is(err, fence.ErrStale):
		r.emit(event{Kind: refused, Token: l.Token(), Slot: at.String(), Why: err.Error()})
	case err != nil && ctx.Err() == nil: // for example, the database is temporarily unreachable
		fmt.Fprintf(os.Stderr, "%s: slot %v: %v\n", r.name, at, err)
	}
	return nil
}

// workThrough processes the slots in order, beginning with any missed slots, and returns the slot
// at which it stopped. It reads its starting point from the database, because the lease does not
// record which slots are finished.
//
// After an outage of one week, a job that runs every minute has 10,080 slots to catch up on. If old
// slots are worthless, record the result "skipped" for them, so that no slot is missed silently.
func (r *replica) workThrough(ctx context.Context, l *client.Lease) (slot, error) {
	latest, err := r.records.takeOver(ctx, grant{l.Token(), l.ClusterID()})
	if err != nil {
		return slot{}, err
	}
	next, more := r.schedule.after(latest)
	for ; more && next.wait(ctx); next, more = r.schedule.after(next) {
		if err := r.run(ctx, l, next); err != nil {
			return next, err
		}
	}
	if !more {
		r.emit(event{Kind: allDone, Token: l.Token()})
		<-ctx.Done()
	}
	return next, nil
}

// run processes one slot. Once the job has started, it runs to completion even if the lease is lost
// or the replica is asked to stop. The token check decides whether the result counts, so the work
// is not wasted if no other replica has taken over. A long job should instead stop when the lease's
// context is canceled, to waste less work.
//
// A slot has only one result, but its job may run twice. Effects outside the database therefore
// need an idempotency key, such as the slot.
func (r *replica) run(ctx context.Context, l *client.Lease, s slot) error {
	g := grant{l.Token(), l.ClusterID()}
	if err := r.records.begin(ctx, g, s, r.name); err != nil {
		return err
	}
	r.emit(event{Kind: begins, Token: l.Token(), Slot: s.String()})
	value := r.compute(s)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	if err := r.records.finish(ctx, g, s, r.name, value); err != nil {
		return err
	}
	r.emit(event{Kind: done, Token: l.Token(), Slot: s.String()})
	return nil
}

// compute stands in for the real job. It only sleeps.
func (r *replica) compute(s slot) string {
	time.Sleep(r.work)
	return "report of " + s.String()
}

func (r *replica) emit(e event) {
	e.Replica = r.name
	_ = r.events.Encode(e) // fails only if the reader has exited, and then this process exits too
}
