package sqlfence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// ErrRetry means that the database aborted the transaction because of a conflict with a concurrent
// transaction. The transaction had no effect. Roll it back and retry it from the beginning,
// including its reads.
var ErrRetry = errors.New("the transaction must be retried")

// wrapRetryable wraps the error of a statement in ErrRetry if it is retryable, and otherwise returns
// it unchanged. A driver may return the cause of ctx, which can be the error of another statement.
// So an error proves nothing if the cause is of the same kind.
func wrapRetryable(ctx context.Context, err error) error {
	if errors.Is(err, ErrRetry) || !Retryable(err) || Retryable(context.Cause(ctx)) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrRetry, err)
}

// isNoRows reports whether a query has found no row. Like wrapRetryable, it excludes the cause of ctx.
func isNoRows(ctx context.Context, err error) bool {
	return errors.Is(err, sql.ErrNoRows) && !errors.Is(context.Cause(ctx), sql.ErrNoRows)
}

// Retryable reports whether an error from a statement or a commit means that the transaction had no
// effect and may succeed if it is retried. A connection failure during a commit is not retryable,
// because the outcome is unknown.
//
// Retryable does not depend on a particular driver. The PostgreSQL drivers (pgx, pq) report a
// SQLSTATE, and the retryable states are 40001 (serialization_failure) and 40P01
// (deadlock_detected). The SQLite drivers have different error types, but they all include SQLite's
// own messages for SQLITE_BUSY and SQLITE_LOCKED.
func Retryable(err error) bool {
	if err == nil {
		return false
	}
	if errors.Is(err, ErrRetry) {
		return true
	}
	if e, ok := errors.AsType[interface {
		error
		SQLState() string
	}](err); ok {
		return e.SQLState() == "40001" || e.SQLState() == "40P01"
	}
	text := err.Error()
	return strings.Contains(text, "database is locked") || strings.Contains(text, "database table is locked")
}

// The backoff between attempts doubles from firstPause up to longestPause. The actual pause is a
// random duration below the backoff, so that conflicting transactions do not retry at the same
// time.
const (
	firstPause   = time.Millisecond
	longestPause = 64 * time.Millisecond
)

// InTx calls do in a transaction. It commits if do succeeds and rolls back otherwise. After a
// [Retryable] error it retries in a new transaction, until ctx is done. Because do may run several
// times, it must have no effects outside its transaction. On SQLite, do must return at the first
// error of a statement or use [Dialect.Strict].
//
// InTx returns the error from do or from the database. If the connection fails during the commit,
// the transaction may or may not have been committed.
//
// The error never matches [sql.ErrNoRows]. A caller would take that error for the result of a read,
// although the rollback has undone the check that protects the read. For a missing row, do must return nil.
// If a missing row is a reason to roll back, do returns an error that does not wrap sql.ErrNoRows.
func InTx(ctx context.Context, db *sql.DB, options *sql.TxOptions, do func(*sql.Tx) error) error {
	err := retryTx(ctx, db, options, do)
	if errors.Is(err, sql.ErrNoRows) {
		return fmt.Errorf("sqlfence: the transaction and its checks were rolled back (%v); "+
			"the function that is passed to InTx must return nil for a missing row, or an error that does not wrap sql.ErrNoRows", err)
	}
	return err
}

func retryTx(ctx context.Context, db *sql.DB, options *sql.TxOptions, do func(*sql.Tx) error) error {
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		err := attemptTx(ctx, db, options, do)
		if !Retryable(err) {
			return err
		}
		select {
		case <-time.After(rand.N(pause)):
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return errors.Join(context.Cause(ctx), err)
		}
	}
}

func attemptTx(ctx context.Context, db *sql.DB, options *sql.TxOptions, do func(*sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, options)
	if err != nil {
		return err
	}
	defer tx.Rollback() // does nothing after a commit
	if err := do(tx); err != nil {
		return err
	}
	return tx.Commit()
}
