package sqlfence

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"strings"

	"leasehold/fence"
)

// MaxToken is the highest token that fits into a bigint. A cluster would have to commit a million
// entries per second for 290,000 years to reach it.
const MaxToken = math.MaxInt64

// RangeError reports a token that is greater than [MaxToken].
type RangeError struct {
	Resource string
	Token    uint64
}

func (e *RangeError) Error() string {
	return fmt.Sprintf("token %d for resource %q does not fit into a bigint; the maximum is %d", e.Token, e.Resource, uint64(MaxToken))
}

// Check calls [Fence.Check] without a cluster ID, and with the default table, which only SQLite has.
func Check(ctx context.Context, tx *sql.Tx, d Dialect, resource string, token uint64) error {
	return Fence{Dialect: d}.Check(ctx, tx, resource, token)
}

// Fence checks tokens against the table of marks.
type Fence struct {
	Dialect Dialect
	// ClusterID is the ID of the cluster that issued the tokens. The first cluster ID that a
	// resource accepts is pinned: from then on, the resource refuses tokens with a different or
	// empty cluster ID. An empty ClusterID therefore works only for resources that are not pinned.
	ClusterID string
	// Table is the table of marks, which all holders of a resource must share. PostgreSQL requires the
	// form "schema.table". SQLite also accepts "table", and an empty Table means "fence".
	Table string
}

// CreateTable returns the statement that creates f.Table if it does not exist. Run it together with
// the statements that create your own tables, for example in a migration. If two PostgreSQL sessions
// run it concurrently, one of them may get an error. If f.Table lacks a required schema, the statement
// fails with the reason.
//
// A mark must never be deleted while anyone may hold a token for its resource, because the next
// token would be accepted as the first.
func (f Fence) CreateTable() string {
	if err := f.validateTable(); err != nil {
		// PostgreSQL's error about the invalid integer quotes the text.
		return "SELECT CAST(" + literal(err.Error()) + " AS integer)"
	}
	return f.Dialect.createMarks(f.table())
}

// validateTable refuses a name that PostgreSQL would resolve through the session's search_path. That
// path begins with the schema of the session's role, so holders might not fence each other.
func (f Fence) validateTable() error {
	if f.Dialect != PostgreSQL || strings.Contains(f.Table, ".") {
		return nil
	}
	name := cmp.Or(f.Table, defaultMarks)
	return fmt.Errorf("sqlfence: the table of marks has no schema, so set Fence.Table to SCHEMA.%s in all holders. "+
		"To keep existing marks, find their schema with `SELECT schemaname FROM pg_tables WHERE tablename = %s`, "+
		"and if the holders have used several tables, stop the holders and copy each resource's highest token into one table",
		name, literal(name))
}

// literal returns s as an SQL string literal.
func literal(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }

// table returns the name of the table of marks as it appears in statements.
func (f Fence) table() string {
	if f.Table == "" {
		return defaultMarks
	}
	return f.Dialect.quote(f.Table)
}

// Check accepts and records a token that is at least the highest token the resource has seen, and
// locks the resource until tx ends. It takes a transaction instead of a database because the check
// protects nothing after its transaction has ended. The lock is exclusive even for equal tokens, so
// readers that should run concurrently use [Fence.Read].
//
// Make Check the first statement of tx, because data that was read earlier may be outdated.
// Commit tx even if it only reads, because a rollback also undoes the recording of the token.
// Transactions that check several resources should all check them in the same order. Otherwise they
// can deadlock and have to be retried.
//
// Check can return a [*fence.StaleError], a [*fence.ClusterError], [fence.ErrToken] for token 0, a
// [*RangeError], [ErrRetry] or a database error. After any error, the caller must roll back tx.
// After ErrRetry, it should retry the whole transaction; see [InTx].
func (f Fence) Check(ctx context.Context, tx *sql.Tx, resource string, token uint64) error {
	if err := f.validate(resource, token); err != nil {
		return err
	}
	var accepted int64
	err := tx.QueryRowContext(ctx, f.checkStatement(), resource, int64(token), f.ClusterID).Scan(&accepted)
	if isNoRows(ctx, err) {
		// The mark cannot have changed, because the statement that refused the token has locked the row.
		if refusal := f.compare(ctx, tx, resource, token); refusal != nil && refusal != errBehind {
			return refusal
		}
		return errors.New("sqlfence: the database has refused the token, but has no mark that explains the refusal")
	}
	return wrapRetryable(ctx, err)
}

func (f Fence) validate(resource string, token uint64) error {
	if err := cmp.Or(f.Dialect.validate(), f.validateTable()); err != nil {
		return err
	}
	if token == 0 {
		return fmt.Errorf("%w: 0; tokens begin at 1", fence.ErrToken)
	}
	if token > MaxToken {
		return &RangeError{Resource: resource, Token: token}
	}
	return nil
}

// checkStatement returns the statement that checks and records a token. The statement returns a row only if
// it accepts the token.
//
// It updates the row even if the token equals the mark. At the higher isolation levels, only an
// update makes a transaction that started earlier fail when it reaches the same row. If the row
// already exists, PostgreSQL locks the row first and then evaluates the condition on the latest
// version of the row.
func (f Fence) checkStatement() string {
	d := f.Dialect
	return fmt.Sprintf(`INSERT INTO %s AS mark (resource, token, cluster_id, updated_at)
VALUES (%s, %s, %s, %s)
ON CONFLICT (resource) DO UPDATE
SET token = excluded.token, cluster_id = excluded.cluster_id, updated_at = excluded.updated_at
WHERE mark.token <= excluded.token AND mark.cluster_id IN ('', excluded.cluster_id)
RETURNING token`, f.table(), d.arg(1), d.arg(2), d.arg(3), d.displayTime())
}
