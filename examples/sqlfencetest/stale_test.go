package sqlfencetest

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"leasehold/fence"
	"leasehold/fence/sqlfence"
)

// writers is the number of concurrent writers.
const writers = 8

var transactions = flag.Int("transactions", 1000, "how many transactions the writers make on each database")

// documents creates the table that the writers update. A trigger records every update in the table
// history, in the order in which each row was written.
func documents(t *testing.T, db database) {
	db.mustExec(t, db.marks("").CreateTable(),
		`CREATE TABLE document (resource text PRIMARY KEY, token bigint NOT NULL)`)
	for r := range resources {
		db.mustExec(t, fmt.Sprintf(`INSERT INTO document VALUES ('r%d', 0)`, r))
	}
	if db.dialect == sqlfence.SQLite {
		db.mustExec(t,
			`CREATE TABLE history (seq integer PRIMARY KEY AUTOINCREMENT, resource text, token bigint)`,
			`CREATE TRIGGER remember AFTER UPDATE ON document BEGIN
			   INSERT INTO history (resource, token) VALUES (new.resource, new.token);
			 END`)
		return
	}
	db.mustExec(t,
		`CREATE TABLE history (seq bigserial PRIMARY KEY, resource text, token bigint)`,
		`CREATE FUNCTION remember() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
		   INSERT INTO history (resource, token) VALUES (new.resource, new.token);
		   RETURN NULL;
		 END $$`,
		`CREATE TRIGGER remember AFTER UPDATE ON document FOR EACH ROW EXECUTE FUNCTION remember()`)
}

const resources = 4

// staleWrites counts the writes in the history that follow a write with a higher token.
func staleWrites(t *testing.T, db database) int {
	return db.number(t, `SELECT count(*) FROM (
	  SELECT token, max(token) OVER (PARTITION BY resource ORDER BY seq
	    ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS highest FROM history) AS h
	  WHERE token < highest`)
}

// outcome counts the accepted and the refused transactions.
type outcome struct{ accepted, refused atomic.Int64 }

// compete makes the writers run n transactions on a few resources. The tokens rise over time, but a
// random offset puts nearby tokens out of order.
func compete(t *testing.T, n int, write func(resource string, token uint64) error) *outcome {
	t.Helper()
	var o outcome
	var drawn atomic.Int64
	var all sync.WaitGroup
	for range writers {
		all.Go(func() {
			for {
				i := drawn.Add(1)
				if i > int64(n) {
					return
				}
				token := uint64(i) + rand.Uint64N(32)
				switch err := write(fmt.Sprint("r", rand.IntN(resources)), token); {
				case err == nil:
					o.accepted.Add(1)
				case errors.Is(err, fence.ErrStale):
					o.refused.Add(1)
				default:
					t.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	return &o
}

// At every isolation level, no concurrent transaction writes after a transaction with a higher token.
func TestCheck_PreventsStaleWrites(t *testing.T) {
	onEach(t, func(t *testing.T, db database) {
		levels := []sql.IsolationLevel{sql.LevelDefault}
		if db.dialect == sqlfence.PostgreSQL {
			levels = append(levels, sql.LevelRepeatableRead, sql.LevelSerializable)
		}
		documents(t, db)
		for _, level := range levels {
			t.Run(level.String(), func(t *testing.T) {
				db.mustExec(t, `DELETE FROM history`, `DELETE FROM fence`)
				neverStale(t, db, level)
			})
		}
	})
}

func neverStale(t *testing.T, db database, level sql.IsolationLevel) {
	var runs atomic.Int64
	start := time.Now()
	o := compete(t, *transactions, func(resource string, token uint64) error {
		return sqlfence.InTx(t.Context(), db.DB, &sql.TxOptions{Isolation: level}, func(tx *sql.Tx) error {
			runs.Add(1)
			if err := db.marks("").Check(t.Context(), tx, resource, token); err != nil {
				return err
			}
			_, err := tx.ExecContext(t.Context(), `UPDATE document SET token = $1 WHERE resource = $2`, int64(token), resource)
			return err
		})
	})
	t.Logf("%d accepted, %d refused, %d repeated, in %v", o.accepted.Load(), o.refused.Load(),
		runs.Load()-int64(*transactions), time.Since(start).Round(time.Millisecond))
	if stale := staleWrites(t, db); stale > 0 {
		t.Errorf("%d stale writes, want none", stale)
	}
	if got := db.number(t, `SELECT count(*) FROM history`); int64(got) != o.accepted.Load() {
		t.Errorf("the history has %d writes, want the %d that were accepted", got, o.accepted.Load())
	}
	if got := db.number(t, `SELECT count(*) FROM document JOIN fence USING (resource) WHERE document.token = fence.token`); got != resources {
		t.Errorf("%d resources have the mark of their last write, want %d", got, resources)
	}
	least := int64(*transactions / 10)
	if o.accepted.Load() < least || o.refused.Load() < least {
		t.Error("inconclusive: fewer than a tenth of the transactions were accepted, or fewer than a tenth refused")
	}
}

// This test shows that TestCheck_PreventsStaleWrites can detect stale writes. Reading the token,
// comparing it and then writing in a separate transaction does produce them.
func TestCheckThenWrite_IsStale(t *testing.T) {
	onEach(t, func(t *testing.T, db database) {
		documents(t, db)
		compete(t, 2000, func(resource string, token uint64) error {
			var highest uint64
			err := db.QueryRowContext(t.Context(), `SELECT token FROM document WHERE resource = $1`, resource).Scan(&highest)
			if err != nil {
				return err
			}
			if token < highest {
				return fence.ErrStale
			}
			return sqlfence.InTx(t.Context(), db.DB, nil, func(tx *sql.Tx) error {
				_, err := tx.ExecContext(t.Context(), `UPDATE document SET token = $1 WHERE resource = $2`, int64(token), resource)
				return err
			})
		})
		stale := staleWrites(t, db)
		t.Logf("%d stale writes", stale)
		if stale == 0 {
			t.Error("no stale write: inconclusive")
		}
	})
}

// InTx retries the whole transaction after a conflict, and stops retrying when the context ends.
func TestInTx_RetriesUntilTheContextEnds(t *testing.T) {
	onEach(t, func(t *testing.T, db database) {
		documents(t, db)
		runs := 0
		err := sqlfence.InTx(t.Context(), db.DB, nil, func(tx *sql.Tx) error {
			runs++
			if _, err := tx.ExecContext(t.Context(), `UPDATE document SET token = token + 1`); err != nil {
				return err
			}
			if runs < 3 {
				return fmt.Errorf("as if: %w", sqlfence.ErrRetry)
			}
			return nil
		})
		if sum := db.number(t, `SELECT sum(token) FROM document`); err != nil || runs != 3 || sum != resources {
			t.Errorf("%v after %d runs, sum %d; want nil, 3, %d", err, runs, sum, resources)
		}
		ctx, cancel := context.WithCancel(t.Context())
		err = sqlfence.InTx(ctx, db.DB, nil, func(*sql.Tx) error { cancel(); return sqlfence.ErrRetry })
		if !errors.Is(err, context.Canceled) || !errors.Is(err, sqlfence.ErrRetry) {
			t.Errorf("InTx with a cancelled context = %v, want both Canceled and ErrRetry", err)
		}
	})
}
