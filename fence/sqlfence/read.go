package sqlfence

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"

	"leasehold/fence"
)

// A reader needs two transactions. The first raises the mark, which takes the exclusive lock, so it
// commits immediately. The second reads from one snapshot, and only verifies the mark in it:
//
//	other transaction    comes first                      comes second
//	writer, lower token  the raise waits for its commit   it gets a StaleError
//	writer, higher token the reader gets a StaleError     its writes are not in the snapshot
//
// The second transaction takes no lock. In PostgreSQL, new shared locks overtake a writer that waits,
// so expired readers could keep the next holder from ever raising the mark.

// errBehind means that the mark must be raised before the reader can begin.
var errBehind = errors.New("sqlfence: the mark does not record the token")

// errRaised rolls back a transaction that has found the mark already raised.
var errRaised = errors.New("sqlfence: the mark already records the token")

// Read calls read in a transaction that sees all writes with a lower token, and no write with a higher
// token. It is for the holders of slots, which pass their generation. Any number of readers with the
// same generation run concurrently.
//
// Read first raises the mark to the generation, so an earlier writer is stale from then on, even if
// read fails. It returns the errors of [Fence.Check] and of read, and retries like [InTx]. The function
// read must not write, and must not call Check.
//
// A later writer does not wait for readers, which keep their earlier snapshot. That writer must not use
// TRUNCATE, REFRESH MATERIALIZED VIEW or schema changes, because PostgreSQL does not hide them from a
// snapshot. In SQLite without WAL mode, the writer waits instead. With _txlock=immediate, readers run
// concurrently only if the driver honors [sql.TxOptions.ReadOnly].
func (f Fence) Read(ctx context.Context, db *sql.DB, resource string, generation uint64, read func(*sql.Tx) error) error {
	if err := f.validate(resource, generation); err != nil {
		return err
	}
	options := &sql.TxOptions{ReadOnly: true}
	if f.Dialect == PostgreSQL { // Every transaction of SQLite has a snapshot.
		options.Isolation = sql.LevelRepeatableRead
	}
	raise := func(tx *sql.Tx) error {
		// Another reader may have raised the mark. In SQLite without WAL mode, a commit would wait for it.
		if err := f.compare(ctx, tx, resource, generation); err != errBehind {
			return cmp.Or(err, errRaised)
		}
		return f.Check(ctx, tx, resource, generation)
	}
	for {
		// The mark is already committed when read runs, so read may return sql.ErrNoRows.
		err := retryTx(ctx, db, options, func(tx *sql.Tx) error {
			if err := f.compare(ctx, tx, resource, generation); err != nil {
				return err
			}
			return read(tx)
		})
		if err != errBehind {
			return err
		}
		if err := InTx(ctx, db, nil, raise); err != nil && err != errRaised {
			return err
		}
	}
}

// compare returns nil if the mark already records the token, errBehind if Check would change the mark,
// and otherwise the reason for a refusal.
func (f Fence) compare(ctx context.Context, tx *sql.Tx, resource string, token uint64) error {
	var highest uint64
	var pinned string
	query := "SELECT token, cluster_id FROM " + f.table() + " WHERE resource = " + f.Dialect.arg(1)
	err := tx.QueryRowContext(ctx, query, resource).Scan(&highest, &pinned)
	switch {
	case isNoRows(ctx, err):
		return errBehind
	case err != nil:
		return wrapRetryable(ctx, fmt.Errorf("sqlfence: read the mark: %w", err))
	case pinned != "" && pinned != f.ClusterID:
		return &fence.ClusterError{Resource: resource, ClusterID: f.ClusterID, Pinned: pinned}
	case token < highest:
		return &fence.StaleError{Resource: resource, Token: token, Highest: highest}
	case token > highest || pinned != f.ClusterID:
		return errBehind
	}
	return nil
}
