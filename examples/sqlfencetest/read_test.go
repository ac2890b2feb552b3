package sqlfencetest

import (
	"context"
	"database/sql"
	"errors"
	"reflect"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"leasehold/fence"
	"leasehold/fence/sqlfence"
)

// read calls Fence.Read for the resource that check uses.
func read(t *testing.T, db database, generation uint64, do func(*sql.Tx) error) error {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	return db.marks("").Read(ctx, db.DB, "a", generation, do)
}

func readNothing(*sql.Tx) error { return nil }

// The readers of each generation arrive together, so they also compete to raise the mark.
func TestRead_ReadersOfOneGenerationRunTogether(t *testing.T) {
	test := func(t *testing.T, db database) {
		db.mustExec(t, db.marks("").CreateTable())
		const readers = 8
		for generation := uint64(1); generation <= 20 && !t.Failed(); generation++ {
			var all sync.WaitGroup
			var reading atomic.Int32
			together := make(chan struct{})
			for range readers {
				all.Go(func() {
					err := read(t, db, generation, func(*sql.Tx) error {
						if reading.Add(1) == readers {
							close(together)
						}
						select {
						case <-together:
							return nil
						case <-time.After(20 * time.Second):
							return errors.New("the other readers have not begun")
						}
					})
					if err != nil {
						t.Errorf("generation %d: %v", generation, err)
					}
				})
			}
			all.Wait()
		}
	}
	onEach(t, test)
	t.Run("SQLite without WAL mode", func(t *testing.T) { test(t, openSQLite(t, "_pragma=busy_timeout(10000)")) })
}

func TestRead_ReadersAndWritersFenceEachOtherOut(t *testing.T) {
	onEach(t, func(t *testing.T, db database) {
		db.mustExec(t, db.marks("").CreateTable())
		expect := func(step string, got, want error) {
			t.Helper()
			if !errors.Is(got, want) && !reflect.DeepEqual(got, want) {
				t.Errorf("%s returned %v, want %v", step, got, want)
			}
		}
		failed := errors.New("the read failed")
		expect("the first writer", check(t, db, 3), nil)
		expect("a reader that fails", read(t, db, 5, func(*sql.Tx) error { return failed }), failed)
		expect("the first writer again", check(t, db, 3), &fence.StaleError{Resource: "a", Token: 3, Highest: 5})
		expect("the second writer", check(t, db, 7), nil)
		expect("a late reader", read(t, db, 5, readNothing), &fence.StaleError{Resource: "a", Token: 5, Highest: 7})
		expect("a reader without a generation", read(t, db, 0, readNothing), fence.ErrToken)

		pinning := db.marks("c1")
		expect("a reader with a cluster ID", pinning.Read(t.Context(), db.DB, "a", 7, readNothing), nil)
		expect("a reader without that ID", read(t, db, 9, readNothing), &fence.ClusterError{Resource: "a", Pinned: "c1"})
	})
}

// If the writer waited for readers, overlapping expired readers could make it wait forever.
func TestRead_NeitherSeesNorBlocksALaterWriter(t *testing.T) {
	onEach(t, func(t *testing.T, db database) {
		db.mustExec(t, db.marks("").CreateTable(), `CREATE TABLE data (n integer)`)
		written := make(chan error, 1)
		write := func() {
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			written <- sqlfence.InTx(ctx, db.DB, nil, func(tx *sql.Tx) error {
				if err := db.marks("").Check(ctx, tx, "a", 7); err != nil {
					return err
				}
				_, err := tx.ExecContext(ctx, `INSERT INTO data VALUES (1)`)
				return err
			})
		}
		rows := -1
		err := read(t, db, 5, func(tx *sql.Tx) error {
			write()
			return tx.QueryRowContext(t.Context(), `SELECT count(*) FROM data`).Scan(&rows)
		})
		if err := errors.Join(err, <-written); err != nil || rows != 0 {
			t.Errorf("the reader saw %d rows, and the error is %v; want no rows and no error", rows, err)
		}
	})
}

const lockWaiters = `SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`

func TestRead_WaitsForAnEarlierWriterAtEveryIsolationLevel(t *testing.T) {
	for _, level := range []string{"read committed", "repeatable read", "serializable"} {
		db := postgres(t)
		db.SetMaxIdleConns(0) // Only new connections get the new default.
		db.mustExec(t, db.marks("").CreateTable(),
			`DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET default_transaction_isolation = %L', current_database(), '`+level+`'); END $$`)
		for _, tt := range []struct {
			writer, reader uint64
			want           error
		}{{3, 5, nil}, {7, 6, fence.ErrStale}, {8, 9, nil}} {
			tx, err := db.BeginTx(t.Context(), nil)
			if err != nil {
				t.Fatal(err)
			}
			if err := db.marks("").Check(t.Context(), tx, "a", tt.writer); err != nil {
				t.Fatal(err)
			}
			result := make(chan error, 1)
			go func() { result <- read(t, db, tt.reader, readNothing) }()
			db.waitFor(t, lockWaiters)
			if err := tx.Commit(); err != nil {
				t.Fatal(err)
			}
			if err := <-result; !errors.Is(err, tt.want) {
				t.Errorf("%s: reader %d behind writer %d returned %v, want %v", level, tt.reader, tt.writer, err, tt.want)
			}
		}
	}
}
