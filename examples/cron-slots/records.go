package main

import (
	"context"
	"database/sql"
	"errors"

	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/ncruces/go-sqlite3/driver"

	"leasehold/fence/sqlfence"
)

// records is the database that outlives all replicas and leases. It stores which replica began each
// slot, and the result of each slot.
//
// The primary key of the result table would be enough to allow only one result per slot. The token
// check adds three things: a new holder can rely on what it has read, a replaced holder cannot
// begin a slot, and a replaced holder gets a clear error instead of "duplicate key". The primary
// key is still needed, because the current holder passes the token check when it repeats a write.
//
// A replica that is paused inside a transaction blocks other writers; with SQLite it blocks all of
// them. With PostgreSQL, limit the wait with the timeouts that docs/use/fencing.md names.
type records struct {
	db    *sql.DB
	marks sqlfence.Fence // the table of marks, without a cluster ID
	job   string
}

// grant holds the parts of a lease that the token check needs.
type grant struct {
	token     uint64
	clusterID string
}

func (s settings) openRecords(ctx context.Context) (*records, error) {
	if s.postgres == "" {
		db, err := sql.Open("sqlite3", "file:"+s.sqlite+"?_txlock=immediate&_pragma=busy_timeout(5000)&_pragma=journal_mode(wal)")
		return &records{db, sqlfence.Fence{Dialect: sqlfence.SQLite}, s.job}, err
	}
	db, err := sql.Open("pgx", s.postgres)
	if err != nil {
		return nil, err
	}
	// The marks belong beside the tables that they protect.
	var schema string
	if err := db.QueryRowContext(ctx, "SELECT current_schema()").Scan(&schema); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return &records{db, sqlfence.Fence{Dialect: sqlfence.PostgreSQL, Table: schema + ".fence"}, s.job}, nil
}

func (r *records) close() error { return r.db.Close() }

// create creates the tables if they do not exist.
func (r *records) create(ctx context.Context) error {
	for _, statement := range []string{
		r.marks.CreateTable(),
		`CREATE TABLE IF NOT EXISTS attempt (
  job text, slot text, token bigint, replica text NOT NULL,
  PRIMARY KEY (job, slot, token)
)`,
		`CREATE TABLE IF NOT EXISTS result (
  job text, slot text, token bigint NOT NULL, replica text NOT NULL, value text NOT NULL,
  PRIMARY KEY (job, slot)
)`,
	} {
		if _, err := r.db.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// takeOver returns the latest slot that has a result, or the zero slot if there is none. All
// earlier slots also have a result, because slots are processed in order.
//
// The token check raises the job's highest token to the token of g. Earlier holders then cannot
// write, so the returned slot stays the latest until this holder writes a result.
func (r *records) takeOver(ctx context.Context, g grant) (latest slot, err error) {
	err = r.fenced(ctx, g, func(tx *sql.Tx) error {
		var text sql.NullString
		err := tx.QueryRowContext(ctx, `SELECT max(slot) FROM result WHERE job = $1`, r.job).Scan(&text)
		if err != nil || !text.Valid {
			return err
		}
		latest, err = parseSlot(text.String)
		return err
	})
	return latest, err
}

// begin records that a replica has begun an attempt at slot s.
func (r *records) begin(ctx context.Context, g grant, s slot, replica string) error {
	return r.fenced(ctx, g, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, `INSERT INTO attempt (job, slot, token, replica) VALUES ($1, $2, $3, $4)`,
			r.job, s.String(), int64(g.token), replica)
		return err
	})
}

// finish records the result of a slot.
func (r *records) finish(ctx context.Context, g grant, s slot, replica, value string) error {
	return r.fenced(ctx, g, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, `INSERT INTO result (job, slot, token, replica, value) VALUES ($1, $2, $3, $4, $5)`,
			r.job, s.String(), int64(g.token), replica, value)
		return err
	})
}

// fenced checks the token and then runs do, both in one transaction. The check must come first,
// because data that was read before the check could be out of date.
func (r *records) fenced(ctx context.Context, g grant, do func(*sql.Tx) error) error {
	marks := r.marks
	marks.ClusterID = g.clusterID
	return sqlfence.InTx(ctx, r.db, nil, func(tx *sql.Tx) error {
		if err := marks.Check(ctx, tx, leaseName(r.job), g.token); err != nil {
			return err
		}
		return do(tx)
	})
}

// outcome summarizes the records of one slot.
type outcome struct {
	slot     slot
	attempts int
	latest   uint64 // token of the last attempt
	results  int
	token    uint64 // token under which the result was written
	replica  string // replica that wrote the result
}

// outcome reads the attempts and the result of slot s.
func (r *records) outcome(ctx context.Context, s slot) (outcome, error) {
	o := outcome{slot: s}
	err := r.db.QueryRowContext(ctx, `SELECT count(*), coalesce(max(token), 0)
FROM attempt WHERE job = $1 AND slot = $2`, r.job, s.String()).Scan(&o.attempts, &o.latest)
	if err != nil {
		return o, err
	}
	err = r.db.QueryRowContext(ctx, `SELECT count(*), coalesce(max(token), 0), coalesce(max(replica), '')
FROM result WHERE job = $1 AND slot = $2`, r.job, s.String()).Scan(&o.results, &o.token, &o.replica)
	return o, err
}
