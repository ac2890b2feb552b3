package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"leasehold/examples/localredis"
	"leasehold/fence/sqlfence"
)

// redisWay is a typical Redis lock: a worker sets a key with a TTL, and deletes the key when it has
// finished. This design has three bugs:
//
//  1. The key can expire while its owner is working, because nothing renews it. Renewing would
//     help with a slow API, but not with a paused process.
//  2. After the expiry, two runs overlap, and both have the same list of pending batches.
//  3. The late run deletes the key, which by then belongs to another worker, and so lets a third
//     run start. Comparing the owner before deleting fixes only this third bug.
//
// No batch is missed, because a batch is marked only after it has been pushed.
type redisWay struct {
	redis *redis.Client
	lock  string
	ttl   time.Duration
	job   *job
}

// tick tries to take the lock. If it succeeds, it pushes the pending batches. The timer starts each
// tick in a new goroutine, even if the previous tick is still running.
func (r *redisWay) tick(ctx context.Context, w *worker) error {
	mine := w.name + "/" + rand.Text()
	locked, err := r.redis.SetNX(ctx, r.lock, mine, r.ttl).Result() // SET … NX PX …
	if err != nil || !locked {
		return err
	}
	r.job.enter(w)
	defer r.job.leave()
	if err := r.sync(ctx, w); errors.Is(err, errCrashed) {
		r.job.counts.crashed.Add(1)
		return nil // the key remains until its TTL expires
	} else if err != nil {
		return err
	}
	return r.unlock(ctx, w, mine)
}

// sync pushes all pending batches and marks each as pushed.
func (r *redisWay) sync(ctx context.Context, w *worker) error {
	batches, err := pending(ctx, r.job.store)
	if err != nil {
		return err
	}
	for _, batch := range batches {
		p := w.nextStep()
		if err := w.pauseAt(beforePush, p, batch); err != nil {
			return err
		}
		booking, err := r.job.push(ctx, w, p, push{Batch: batch})
		if err != nil {
			return err
		}
		if err := w.pauseAt(beforeMark, p, batch); err != nil {
			return err
		}
		err = sqlfence.InTx(ctx, r.job.store.DB, nil, func(tx *sql.Tx) error {
			return mark(ctx, tx, batch, booking, w.name)
		})
		if err != nil {
			return err
		}
		if err := w.pauseAt(afterMark, p, batch); err != nil {
			return err
		}
	}
	return nil
}

// unlock deletes the key, regardless of which worker set it. Like DEL, GETDEL deletes the key
// atomically and unconditionally, but it also returns the deleted value. That value is used only
// for the statistics, to find out whose lock was deleted.
func (r *redisWay) unlock(ctx context.Context, w *worker, mine string) error {
	deleted, err := r.redis.GetDel(ctx, r.lock).Result()
	if err != nil && !errors.Is(err, redis.Nil) {
		return err
	}
	if deleted == mine {
		return nil
	}
	r.job.counts.lost.Add(1) // the lock expired during the run
	owner, _, _ := strings.Cut(deleted, "/")
	if deleted != "" && owner != w.name {
		r.job.counts.foreignDels.Add(1)
		w.log("%s deletes the lock of %s", w.name, owner)
	}
	return nil
}

func (r *redisWay) close() error {
	return errors.Join(r.redis.Del(context.Background(), r.lock).Err(), r.redis.Close())
}

// openRedis connects to the Redis server at url. If url is empty, it starts a server in this
// process.
func openRedis(ctx context.Context, url string) (*redis.Client, func(), error) {
	if url == "" {
		return embeddedRedis()
	}
	options, err := redis.ParseURL(url)
	if err != nil {
		return nil, nil, err
	}
	c := redis.NewClient(options)
	if err := c.Ping(ctx).Err(); err != nil {
		return nil, nil, errors.Join(err, c.Close())
	}
	return c, func() {}, nil
}

// embeddedRedis starts a Redis server in this process and connects to it.
func embeddedRedis() (c *redis.Client, stop func(), err error) {
	server, err := localredis.Start("127.0.0.1:0")
	if err != nil {
		return nil, nil, err
	}
	// The timeouts are long because a busy machine can slow the server down, and this example is
	// not about timeouts.
	return redis.NewClient(&redis.Options{Addr: server.Address(), ReadTimeout: time.Minute, WriteTimeout: time.Minute}), server.Close, nil
}
