package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	_ "github.com/ncruces/go-sqlite3/driver"

	"leasehold/fence/sqlfence"
)

// Entry is one row of the journal. Total is the sum of all amounts up to and including this entry.
type Entry struct {
	Sequence int64  `json:"sequence"`
	Key      string `json:"key"` // idempotency key of the request
	Amount   int64  `json:"amount"`
	Total    int64  `json:"total"`
	Token    uint64 `json:"token"` // token under which the entry was written
	Leader   string `json:"leader"`
}

// errKey reports that an idempotency key was reused for a different request.
var errKey = errors.New("this idempotency key was already used with a different amount")

// grant holds the parts of a lease that the token check needs.
type grant struct {
	token     uint64
	clusterID string
}

// journal is an append-only table in an SQLite file that all copies share. If the copies run on
// several machines, use PostgreSQL instead; the token check is the same.
//
// The highest token must be stored together with the data. fence.Guard would not work here, because
// it orders only the writes of one process, and each copy would have its own guard.
type journal struct {
	db       *sql.DB
	resource string // name under which the highest token is stored
	unfenced bool   // skips the token check, to show what goes wrong without it
}

func (s copySettings) openJournal(ctx context.Context) (*journal, error) {
	db, err := sql.Open("sqlite3", "file:"+filepath.Join(s.data, "journal.db")+
		"?_txlock=immediate&_pragma=busy_timeout(1000)&_pragma=journal_mode(wal)")
	if err != nil {
		return nil, err
	}
	j := &journal{db, s.lease, s.unfenced}
	for _, statement := range []string{sqlfence.SQLite.FenceTable(), `CREATE TABLE IF NOT EXISTS journal (
  sequence integer PRIMARY KEY AUTOINCREMENT,
  key text UNIQUE NOT NULL,
  amount integer NOT NULL,
  total integer NOT NULL,
  token integer NOT NULL,
  leader text NOT NULL
)`} {
		err := sqlfence.InTx(ctx, db, nil, func(tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, statement)
			return err
		})
		if err != nil {
			return nil, errors.Join(fmt.Errorf("create the journal: %w", err), db.Close())
		}
	}
	return j, nil
}

func (j *journal) close() error { return j.db.Close() }

// takeOver returns the current total. Its token check raises the highest token to the token of g.
// From then on the journal rejects all earlier leaders, so they cannot change the total.
func (j *journal) takeOver(ctx context.Context, g grant) (total int64, err error) {
	err = j.fenced(ctx, g, func(tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, `SELECT coalesce((SELECT total FROM journal ORDER BY sequence DESC LIMIT 1), 0)`).Scan(&total)
	})
	return total, err
}

// confirm returns an error if a copy with a later grant has taken over.
func (j *journal) confirm(ctx context.Context, g grant) error {
	return j.fenced(ctx, g, func(*sql.Tx) error { return nil })
}

// add appends e to the journal. If an entry with the same idempotency key exists, add returns that
// entry instead and sets repeated.
func (j *journal) add(ctx context.Context, g grant, e Entry) (added Entry, repeated bool, err error) {
	err = j.fenced(ctx, g, func(tx *sql.Tx) error {
		added = e
		added.Token = g.token
		err := tx.QueryRowContext(ctx, `SELECT sequence, amount, total, token, leader FROM journal WHERE key = ?`, e.Key).
			Scan(&added.Sequence, &added.Amount, &added.Total, &added.Token, &added.Leader)
		switch {
		case err == nil && added.Amount != e.Amount:
			return errKey
		case !errors.Is(err, sql.ErrNoRows):
			repeated = err == nil
			return err
		}
		repeated = false
		return tx.QueryRowContext(ctx, `INSERT INTO journal (key, amount, total, token, leader) VALUES (?, ?, ?, ?, ?) RETURNING sequence`,
			e.Key, e.Amount, e.Total, int64(g.token), e.Leader).Scan(&added.Sequence)
	})
	return added, repeated, err
}

// fenced checks the token and then runs do, both in one transaction.
func (j *journal) fenced(ctx context.Context, g grant, do func(*sql.Tx) error) error {
	marks := sqlfence.Fence{Dialect: sqlfence.SQLite, ClusterID: g.clusterID}
	return sqlfence.InTx(ctx, j.db, nil, func(tx *sql.Tx) error {
		if !j.unfenced {
			if err := marks.Check(ctx, tx, j.resource, g.token); err != nil {
				return err
			}
		}
		return do(tx)
	})
}

// entries reads the whole journal.
func (j *journal) entries(ctx context.Context) (all []Entry, err error) {
	rows, err := j.db.QueryContext(ctx, `SELECT sequence, key, amount, total, token, leader FROM journal ORDER BY sequence`)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var e Entry
		if err := rows.Scan(&e.Sequence, &e.Key, &e.Amount, &e.Total, &e.Token, &e.Leader); err != nil {
			return nil, err
		}
		all = append(all, e)
	}
	return all, rows.Err()
}

// writable reports whether SQLite's write lock is free or becomes free soon. The demonstration uses
// it to avoid pausing a copy that holds the lock, which would block all other copies.
func (j *journal) writable(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	tx, err := j.db.BeginTx(ctx, nil) // waits for the write lock
	if err != nil {
		return false
	}
	return tx.Rollback() == nil
}
