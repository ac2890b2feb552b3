package sqlfence

import (
	"context"
	"database/sql"
	"strings"
	"sync"
)

// Strict returns a Querier that runs statements in tx only while the database still has the
// transaction open. After that, its statements and tx.Commit fail with [sql.ErrTxDone].
//
// SQLite can roll back a whole transaction when one statement fails, for example because its
// context ended or the disk is full. Package database/sql does not notice, so later statements on
// tx commit one by one, without the protection of [Fence.Check] or [Items.Complete]. Use Strict in
// a transaction that continues after an error. Scan or close the result of a query before the next
// statement, because some drivers run a query only when its first row is read.
//
// PostgreSQL refuses such statements by itself, so there Strict returns tx.
func (d Dialect) Strict(tx *sql.Tx) Querier {
	if d == PostgreSQL {
		return tx
	}
	return &strictTx{tx: tx}
}

// strictTx verifies before each statement that SQLite has not ended the transaction.
type strictTx struct {
	mu sync.Mutex // keeps other statements from running between a verification and its statement
	tx *sql.Tx
}

func (s *strictTx) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.verifyLocked(ctx)
	return s.tx.ExecContext(ctx, query, args...)
}

func (s *strictTx) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.verifyLocked(ctx)
	return s.tx.QueryContext(ctx, query, args...)
}

func (s *strictTx) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.verifyLocked(ctx)
	return s.tx.QueryRowContext(ctx, query, args...)
}

// verifyLocked ends s.tx unless SQLite confirms that a transaction is open. SQL has no query for
// this, but BEGIN fails with a fixed message inside a transaction. Outside a transaction, BEGIN
// succeeds without taking a lock, and the rollback undoes it.
func (s *strictTx) verifyLocked(ctx context.Context) {
	_, err := s.tx.ExecContext(context.WithoutCancel(ctx), "BEGIN")
	if err == nil || !strings.Contains(err.Error(), "cannot start a transaction within a transaction") {
		_ = s.tx.Rollback() // s.tx is done even if this fails
	}
}
