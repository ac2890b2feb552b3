package sqlfence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"leasehold/fence"
)

// A reader needs two transactions. The first raises the mark, which takes the exclusive lock, so it
// commits immediately. The second reads, and only verifies the mark. On PostgreSQL:
//
//	other transaction    comes first                      comes second
//	writer, lower token  the raise waits for its commit   it gets a StaleError
//	writer, higher token the reader gets a StaleError     it waits until the reader has finished
//	reader, same number  this reader does not raise       it does not raise, and runs concurrently
//
// A reader never upgrades its lock, so readers cannot deadlock with each other.

// errBehind means that the mark must be raised before the reader can begin.
var errBehind = errors.New("sqlfence: the mark does not record the token")

// Read calls read in a transaction that sees all writes with a lower token, and no write with a higher
// token. It is for the holders of slots, which pass their generation. Any number of readers with the
// same generation run concurrently.
//
// Read first raises the mark to the generation, so an earlier writer is stale from then on, even if
// read fails. It returns the errors of [Fence.Check] and of read, and retries like [InTx]. The function
// read must not write, and must not call Check.
//
// On PostgreSQL, a writer waits for the open transactions of readers. The same is true of SQLite,
// except in WAL mode, where the writer proceeds and those readers keep their earlier snapshot. With
// _txlock=immediate, readers run concurrently only if the driver honors [sql.TxOptions.ReadOnly].
func (f Fence) Read(ctx context.Context, db *sql.DB, resource string, generation uint64, read func(*sql.Tx) error) error {
	if err := f.validate(resource, generation); err != nil {
		return err
	}
	// SQLite has no row locks, and PostgreSQL refuses them in a read-only transaction.
	options, lock := &sql.TxOptions{ReadOnly: true}, ""
	if f.Dialect == PostgreSQL {
		options, lock = nil, " FOR SHARE"
	}
	for {
		err := InTx(ctx, db, options, func(tx *sql.Tx) error {
			if err := f.compare(ctx, tx, resource, generation, lock); err != nil {
				return err
			}
			return read(tx)
		})
		if err != errBehind {
			return err
		}
		if err := f.raise(ctx, db, resource, generation); err != nil {
			return err
		}
	}
}

// raise raises the mark to the generation in its own transaction.
//
// The readers of a new generation usually arrive together. If each of them called Check, the second
// could find that the first has begun to read, and would wait until it has finished. So they take
// turns, and each compares the mark again. On SQLite, write transactions take turns anyway.
func (f Fence) raise(ctx context.Context, db *sql.DB, resource string, generation uint64) error {
	var options *sql.TxOptions
	if f.Dialect == PostgreSQL {
		options = &sql.TxOptions{Isolation: sql.LevelReadCommitted} // to see the previous turn's commit
	}
	return InTx(ctx, db, options, func(tx *sql.Tx) error {
		if f.Dialect == PostgreSQL {
			const takeTurn = "SELECT pg_advisory_xact_lock(hashtext($1), hashtext($2))"
			if _, err := tx.ExecContext(ctx, takeTurn, f.table(), resource); err != nil {
				return err
			}
		}
		if err := f.compare(ctx, tx, resource, generation, ""); err != errBehind {
			return err
		}
		return f.Check(ctx, tx, resource, generation)
	})
}

// compare reads the mark with a locking clause, which may be empty. It returns nil if the mark already
// records the token, errBehind if Check would change the mark, and otherwise the reason for a refusal.
func (f Fence) compare(ctx context.Context, tx *sql.Tx, resource string, token uint64, lock string) error {
	var highest uint64
	var pinned string
	query := "SELECT token, cluster_id FROM " + f.table() + " WHERE resource = " + f.Dialect.arg(1) + lock
	err := tx.QueryRowContext(ctx, query, resource).Scan(&highest, &pinned)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return errBehind
	case err != nil:
		return wrapRetryable(fmt.Errorf("sqlfence: read the mark: %w", err))
	case pinned != "" && pinned != f.ClusterID:
		return &fence.ClusterError{Resource: resource, ClusterID: f.ClusterID, Pinned: pinned}
	case token < highest:
		return &fence.StaleError{Resource: resource, Token: token, Highest: highest}
	case token > highest || pinned != f.ClusterID:
		return errBehind
	}
	return nil
}
