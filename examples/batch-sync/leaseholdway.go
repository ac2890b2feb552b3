package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"leasehold/client"
	"leasehold/fence"
	"leasehold/fence/sqlfence"
)

// resource is the name under which the database stores the highest token that it has seen.
const resource = "batch-sync"

// leaseholdWay protects the job with three mechanisms: a lease that is renewed while the worker
// runs, a check of the lease's token in every transaction, and an idempotency key for the API,
// which cannot compare tokens.
//
// A worker that pauses for longer than the TTL still loses the lease. No lock can prevent that, but
// the token check rejects the worker's later writes to the database. If the worker had pushed a
// batch and not yet marked it, the next holder pushes the batch again, and the idempotency key
// prevents a second booking. The key alone is not enough either: it detects a repeated write, but
// cannot tell which of two different writes is outdated.
type leaseholdWay struct {
	lease   string
	ttl     time.Duration
	job     *job
	members []*member // indexed by worker ID

	transport *http.Transport
}

// member holds the leasehold client of one worker.
type member struct {
	client *client.Client
	busy   sync.Mutex // held while the worker handles a tick
}

// newLeaseholdWay creates a client for each worker, and checks that the cluster responds.
func newLeaseholdWay(ctx context.Context, servers []string, lease string, ttl time.Duration, job *job) (*leaseholdWay, error) {
	l := &leaseholdWay{lease: lease, ttl: ttl, job: job}
	// The workers share one transport to save connections. Each worker wraps the transport in a
	// stoppable, so a pause blocks only that worker's requests.
	l.transport = &http.Transport{MaxIdleConnsPerHost: 100}
	for _, w := range job.workers {
		c, err := client.New(client.Config{
			Servers: servers, Holder: w.name,
			HTTPClient: &http.Client{Transport: stoppable{w, l.transport}},
		})
		if err != nil {
			return nil, err
		}
		l.members = append(l.members, &member{client: c})
	}
	if _, err := l.members[0].client.API().Lease(ctx, lease, client.Linearizable); err != nil {
		return nil, errors.Join(err, l.close())
	}
	return l, nil
}

// tick tries to acquire the lease. If it succeeds, it pushes the pending batches.
func (l *leaseholdWay) tick(ctx context.Context, w *worker) error {
	me := l.members[w.id]
	if !me.busy.TryLock() {
		return nil // the previous tick is still running
	}
	defer me.busy.Unlock()
	lease, err := me.client.Acquire(ctx, l.lease, client.AcquireOptions{TTL: l.ttl})
	switch {
	case errors.Is(err, client.ErrHeld):
		return nil
	case errors.Is(err, client.ErrUnavailable), errors.Is(err, client.ErrUnknown):
		return nil // the next tick will retry
	case errors.Is(err, client.ErrLost), errors.Is(err, client.ErrRequestEnded):
		return nil // the grant ended before the response arrived
	case err != nil:
		return err
	}
	l.job.enter(w)
	defer l.job.leave()
	err = l.sync(ctx, w, lease)
	if errors.Is(err, errCrashed) {
		l.job.counts.crashed.Add(1)
		lease.Drop() // a crashed process cannot release its lease
		return nil
	}
	if released := lease.Release(); errors.Is(released, client.ErrLost) {
		l.job.counts.lost.Add(1)
	}
	if errors.Is(err, client.ErrLost) || errors.Is(err, fence.ErrStale) {
		return nil // the next holder continues the work
	}
	return err
}

// sync pushes all pending batches and marks each batch as pushed.
//
// The push comes before the mark. If the worker stops between the two, the batch is still pending,
// so the next holder pushes it again and no batch is lost. The second push does not create a second
// booking, because every worker uses the same idempotency key for the batch.
func (l *leaseholdWay) sync(ctx context.Context, w *worker, lease *client.Lease) error {
	batches, err := l.takeOver(ctx, lease)
	if err != nil {
		return l.refused(w, lease, err)
	}
	for _, batch := range batches {
		if err := lease.Err(); err != nil {
			return err
		}
		p := w.nextStep()
		if err := w.pauseAt(beforePush, p, batch); err != nil {
			return err
		}
		booking, err := l.job.push(lease.Context(), w, p, push{
			Batch: batch, Key: fmt.Sprintf("batch-%d", batch), Token: fmt.Sprint(lease.Token()),
		})
		if err != nil {
			return err
		}
		if err := w.pauseAt(beforeMark, p, batch); err != nil {
			return err
		}
		if err := l.mark(ctx, w, lease, batch, booking); err != nil {
			return l.refused(w, lease, err)
		}
		if err := w.pauseAt(afterMark, p, batch); err != nil {
			return err
		}
	}
	return nil
}

// takeOver returns the pending batches. Its transaction first records the lease's token in the
// database. From then on no earlier holder can mark a batch, so the list stays correct.
func (l *leaseholdWay) takeOver(ctx context.Context, lease *client.Lease) (batches []int64, err error) {
	err = l.fenced(ctx, lease, func(tx *sql.Tx) error {
		batches, err = pending(ctx, tx)
		return err
	})
	return batches, err
}

func (l *leaseholdWay) mark(ctx context.Context, w *worker, lease *client.Lease, batch, booking int64) error {
	return l.fenced(ctx, lease, func(tx *sql.Tx) error {
		return mark(ctx, tx, batch, booking, w.name)
	})
}

// fenced runs do in a transaction that fails if the database has seen a higher token. The
// transaction does not use the lease's context: the holder's view of its lease may be outdated by
// the time the transaction arrives, so only the database can decide.
func (l *leaseholdWay) fenced(ctx context.Context, lease *client.Lease, do func(*sql.Tx) error) error {
	marks := l.job.store.marks
	marks.ClusterID = lease.ClusterID()
	return sqlfence.InTx(ctx, l.job.store.DB, nil, func(tx *sql.Tx) error {
		if err := marks.Check(ctx, tx, resource, lease.Token()); err != nil {
			return err
		}
		return do(tx)
	})
}

// refused counts and logs err if it reports a stale token. It returns err unchanged.
func (l *leaseholdWay) refused(w *worker, lease *client.Lease, err error) error {
	if errors.Is(err, fence.ErrStale) {
		l.job.counts.staleRefused.Add(1)
		w.log("%s is refused by the database: %v", w.name, err)
	}
	return err
}

func (l *leaseholdWay) close() error {
	var errs []error
	for _, m := range l.members {
		errs = append(errs, m.client.Close())
	}
	l.transport.CloseIdleConnections()
	return errors.Join(errs...)
}
