package sqlfencetest

import (
	"database/sql"
	"errors"
	"testing"

	"leasehold/fence"
	"leasehold/fence/sqlfence"
)

// The former holder (token 33) writes between the read and the write of the new holder (token 34).
// Its write is refused only if the reading transaction has checked the token and committed. Otherwise
// the write is accepted and then overwritten.
func TestCheck_FormerHolderWritesBetweenReadAndWrite(t *testing.T) {
	const (
		plain      = `SELECT n FROM counter`
		setCounter = `INSERT INTO counter VALUES (1, $1) ON CONFLICT (id) DO UPDATE SET n = $1`
	)
	onEach(t, func(t *testing.T, db database) {
		db.mustExec(t, db.marks("").CreateTable(), `CREATE TABLE counter (id integer PRIMARY KEY, n integer)`)
		for _, test := range []struct {
			name      string
			initial   int // 0 means that the row does not exist
			unchecked bool
			wantLate  error
		}{
			{name: "committed read", initial: 100, wantLate: fence.ErrStale},
			{name: "committed read of a missing row", wantLate: fence.ErrStale},
			{name: "unchecked read", initial: 100, unchecked: true},
		} {
			t.Run(test.name, func(t *testing.T) {
				ctx := t.Context()
				db.mustExec(t, `DELETE FROM fence`, `DELETE FROM counter`)
				write := func(token uint64, n int) error {
					return sqlfence.InTx(ctx, db.DB, nil, func(tx *sql.Tx) error {
						if err := db.marks("").Check(ctx, tx, "counter", token); err != nil {
							return err
						}
						_, err := tx.ExecContext(ctx, setCounter, n)
						return err
					})
				}
				if test.initial != 0 {
					if err := write(33, test.initial); err != nil {
						t.Fatal(err)
					}
				}
				var seen int
				err := sqlfence.InTx(ctx, db.DB, nil, func(tx *sql.Tx) error {
					if !test.unchecked {
						if err := db.marks("").Check(ctx, tx, "counter", 34); err != nil {
							return err
						}
					}
					err := tx.QueryRowContext(ctx, plain).Scan(&seen)
					if errors.Is(err, sql.ErrNoRows) {
						return nil
					}
					return err
				})
				if err != nil {
					t.Fatalf("the new holder's read returned %v, want nil", err)
				}
				if err := write(33, test.initial+10); !errors.Is(err, test.wantLate) {
					t.Errorf("the former holder's write returned %v, want %v", err, test.wantLate)
				}
				err = write(34, seen+1)
				if got := db.number(t, plain); err != nil || got != test.initial+1 {
					t.Errorf("the new holder's write returned %v and left %d, want nil and %d", err, got, test.initial+1)
				}
			})
		}
	})
}
