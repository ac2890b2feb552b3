package sqlfencetest

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"leasehold/fence/sqlfence"
)

func reports(t *testing.T, db database) {
	db.mustExec(t, db.marks("").CreateTable(), `CREATE TABLE report (token integer)`, `INSERT INTO report VALUES (0)`,
		`CREATE TABLE cache (n integer UNIQUE)`, `INSERT INTO cache VALUES (0)`)
}

// fenced runs do in a strict transaction that has checked the token.
func fenced(t *testing.T, db database, token uint64, do func(sqlfence.Querier) error) error {
	return sqlfence.InTx(t.Context(), db.DB, nil, func(tx *sql.Tx) error {
		if err := db.marks("").Check(t.Context(), tx, "report", token); err != nil {
			return err
		}
		return do(db.dialect.Strict(tx))
	})
}

func TestStrict_AfterSQLiteRolledBack_WritesNothing(t *testing.T) {
	for name, fail := range map[string]func(context.Context, sqlfence.Querier) error{
		"interrupt": func(ctx context.Context, q sqlfence.Querier) error {
			// The statement never ends. The timeout must be long enough for it to start.
			ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
			defer cancel()
			_, err := q.ExecContext(ctx, `WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n+1 FROM c) INSERT INTO cache SELECT n FROM c WHERE n < 0`)
			return err
		},
		"conflict clause": func(ctx context.Context, q sqlfence.Querier) error {
			return q.QueryRowContext(ctx, `INSERT OR ROLLBACK INTO cache VALUES (0) RETURNING n`).Scan(new(int))
		},
	} {
		const stale = `UPDATE report SET token = 33 RETURNING token`
		for method, write := range map[string]func(context.Context, sqlfence.Querier) error{
			"Exec": func(ctx context.Context, q sqlfence.Querier) error {
				_, err := q.ExecContext(ctx, stale)
				return err
			},
			"Query": func(ctx context.Context, q sqlfence.Querier) error {
				rows, err := q.QueryContext(ctx, stale)
				if err != nil {
					return err
				}
				rows.Next()
				return rows.Close()
			},
			"QueryRow": func(ctx context.Context, q sqlfence.Querier) error {
				return q.QueryRowContext(ctx, stale).Scan(new(int))
			},
		} {
			t.Run(name+"/"+method, func(t *testing.T) {
				ctx, db := t.Context(), sqlite(t)
				reports(t, db)
				err := fenced(t, db, 33, func(q sqlfence.Querier) error {
					if fail(ctx, q) == nil {
						t.Fatal("the statement did not fail")
					}
					// The successor gets the lock only if SQLite has rolled back.
					if err := fenced(t, db, 34, func(q sqlfence.Querier) error {
						_, err := q.ExecContext(ctx, `UPDATE report SET token = 34`)
						return err
					}); err != nil {
						t.Fatal(err)
					}
					if err := write(ctx, q); !errors.Is(err, sql.ErrTxDone) {
						t.Errorf("the stale write returned %v, want ErrTxDone", err)
					}
					return nil
				})
				if got := db.number(t, `SELECT token FROM report`); got != 34 || !errors.Is(err, sql.ErrTxDone) {
					t.Errorf("the report has token %d and InTx returned %v, want 34 and ErrTxDone", got, err)
				}
			})
		}
	}
}

func TestStrict_AfterARecoverableError_Commits(t *testing.T) {
	onEach(t, func(t *testing.T, db database) {
		ctx := t.Context()
		reports(t, db)
		err := fenced(t, db, 33, func(q sqlfence.Querier) error {
			if _, err := q.ExecContext(ctx, `SAVEPOINT optional`); err != nil {
				return err
			}
			if _, err := q.ExecContext(ctx, `INSERT INTO cache VALUES (0)`); err == nil {
				t.Error("the duplicate was inserted")
			}
			if _, err := q.ExecContext(ctx, `ROLLBACK TO optional`); err != nil {
				return err
			}
			return q.QueryRowContext(ctx, `UPDATE report SET token = 33 RETURNING token`).Scan(new(int))
		})
		if got := db.number(t, `SELECT token FROM report`); err != nil || got != 33 {
			t.Errorf("the report has token %d and InTx returned %v, want 33 and no error", got, err)
		}
	})
}
