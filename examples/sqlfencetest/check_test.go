package sqlfencetest

import (
	"context"
	"database/sql"
	"errors"
	"math"
	"reflect"
	"testing"
	"time"

	"leasehold/fence"
	"leasehold/fence/sqlfence"
)

// Check accepts a token that is at least the resource's mark, which is the highest token so far. It
// refuses stale tokens, invalid tokens and tokens of another cluster, each with its own error.
func TestCheck_AcceptsOrRefusesEachToken(t *testing.T) {
	onEach(t, func(t *testing.T, db database) {
		db.mustExec(t, db.marks("").CreateTable(), db.marks("").CreateTable()) // creating the table twice is harmless
		for _, step := range []struct {
			resource string
			token    uint64
			cluster  string
			want     error
		}{
			{"a", 5, "", nil},
			{"a", 5, "", nil},
			{"a", 4, "", &fence.StaleError{Resource: "a", Token: 4, Highest: 5}},
			{"b", 4, "", nil},
			{"", 1, "", nil},
			{"ä \"'; --", 7, "", nil},
			{"ä \"'; --", 6, "", &fence.StaleError{Resource: "ä \"'; --", Token: 6, Highest: 7}},
			{"a", 0, "", fence.ErrToken},
			{"a", math.MaxInt64 + 1, "", &sqlfence.RangeError{Resource: "a", Token: math.MaxInt64 + 1}},
			{"a", math.MaxUint64, "", &sqlfence.RangeError{Resource: "a", Token: math.MaxUint64}},
			{"a", math.MaxInt64, "", nil},
			{"a", 6, "", &fence.StaleError{Resource: "a", Token: 6, Highest: math.MaxInt64}},
			{"b", 3, "c1", &fence.StaleError{Resource: "b", Token: 3, Highest: 4}},
			{"b", 4, "c1", nil}, // pins the resource to cluster c1
			{"b", 5, "c1", nil},
			{"b", 9, "c2", &fence.ClusterError{Resource: "b", ClusterID: "c2", Pinned: "c1"}},
			{"b", 9, "", &fence.ClusterError{Resource: "b", Pinned: "c1"}},
			{"b", 4, "c1", &fence.StaleError{Resource: "b", Token: 4, Highest: 5}},
		} {
			f := db.marks(step.cluster)
			err := sqlfence.InTx(t.Context(), db.DB, nil, func(tx *sql.Tx) error {
				return f.Check(t.Context(), tx, step.resource, step.token)
			})
			if !errors.Is(err, step.want) && !reflect.DeepEqual(err, step.want) {
				t.Errorf("Check(%q, %d, cluster %q) = %v, want %v", step.resource, step.token, step.cluster, err, step.want)
			}
		}
		// This is the documented way to move to a new cluster.
		db.mustExec(t, `UPDATE fence SET token = 0, cluster_id = ''`)
		err := sqlfence.InTx(t.Context(), db.DB, nil, func(tx *sql.Tx) error {
			return db.marks("c3").Check(t.Context(), tx, "b", 1)
		})
		if err != nil {
			t.Errorf("Check of the first token of a new cluster = %v, want nil", err)
		}
	})
}

// The mark is part of the caller's transaction, so a rollback also undoes the check.
func TestCheck_RollbackDoesNotRaiseTheMark(t *testing.T) {
	onEach(t, func(t *testing.T, db database) {
		db.mustExec(t, db.marks("").CreateTable())
		failed := errors.New("the write failed")
		err := sqlfence.InTx(t.Context(), db.DB, nil, func(tx *sql.Tx) error {
			if err := db.marks("").Check(t.Context(), tx, "a", 9); err != nil {
				return err
			}
			return failed
		})
		if err != failed {
			t.Fatalf("InTx = %v, want %v", err, failed)
		}
		if err := check(t, db, 5); err != nil {
			t.Errorf("Check of a lower token afterwards = %v, want nil", err)
		}
	})
}

func check(t *testing.T, db database, token uint64) error {
	return sqlfence.InTx(t.Context(), db.DB, nil, func(tx *sql.Tx) error {
		return db.marks("").Check(t.Context(), tx, "a", token)
	})
}

// In PostgreSQL, a check waits for an open transaction that has checked the same resource, whether or
// not the resource had a row before. The result depends on the isolation level, and on whether that
// transaction commits.
func TestCheck_WaitsForAConcurrentTransaction(t *testing.T) {
	db := postgres(t)
	db.mustExec(t, db.marks("").CreateTable())
	stale := &fence.StaleError{Resource: "a", Token: 4, Highest: 5}
	for _, test := range []struct {
		name   string
		level  sql.IsolationLevel
		token  uint64 // token of the waiting transaction; the open transaction has 5
		commit bool
		want   error
	}{
		{"newer", sql.LevelReadCommitted, 6, true, nil},
		{"equal", sql.LevelReadCommitted, 5, true, nil},
		{"older", sql.LevelReadCommitted, 4, true, stale},
		{"older, rolled back", sql.LevelReadCommitted, 4, false, nil},
		{"newer, repeatable read", sql.LevelRepeatableRead, 6, true, sqlfence.ErrRetry},
		{"equal, repeatable read", sql.LevelRepeatableRead, 5, true, sqlfence.ErrRetry},
		{"older, repeatable read", sql.LevelRepeatableRead, 4, true, sqlfence.ErrRetry},
		{"older, repeatable read, rolled back", sql.LevelRepeatableRead, 4, false, nil},
		{"newer, serializable", sql.LevelSerializable, 6, true, sqlfence.ErrRetry},
		{"older, serializable", sql.LevelSerializable, 4, true, sqlfence.ErrRetry},
		{"older, serializable, rolled back", sql.LevelSerializable, 4, false, nil},
	} {
		for _, first := range []bool{true, false} {
			name := test.name
			if first {
				name += ", new resource"
			}
			t.Run(name, func(t *testing.T) {
				db.mustExec(t, `DELETE FROM fence`)
				if !first {
					db.mustExec(t, `INSERT INTO fence VALUES ('a', 1, '', now())`)
				}
				err := checkBehind(t, db, test.level, test.token, test.commit)
				if !errors.Is(err, test.want) && !reflect.DeepEqual(err, test.want) {
					t.Errorf("Check = %v, want %v", err, test.want)
				}
			})
		}
	}
}

// checkBehind checks a token while another open transaction has checked token 5 for the same resource.
// When the check blocks, checkBehind commits or rolls back the other transaction, and returns the
// check's result.
func checkBehind(t *testing.T, db database, level sql.IsolationLevel, token uint64, commit bool) error {
	t.Helper()
	ahead, err := db.BeginTx(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer ahead.Rollback()
	if err := db.marks("").Check(t.Context(), ahead, "a", 5); err != nil {
		t.Fatal(err)
	}
	tx, err := db.BeginTx(t.Context(), &sql.TxOptions{Isolation: level})
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback()
	result := make(chan error, 1)
	go func() { result <- db.marks("").Check(t.Context(), tx, "a", token) }()
	db.waitFor(t, `SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`)
	if commit {
		err = ahead.Commit()
	} else {
		err = ahead.Rollback()
	}
	if err != nil {
		t.Fatal(err)
	}
	return <-result
}

// A holder is paused between its check and its commit. PostgreSQL ends its session after
// idle_in_transaction_session_timeout, so the successor can proceed, and the paused holder's commit
// fails.
func TestCheck_PausedHolderIsTimedOut(t *testing.T) {
	db := postgres(t)
	db.mustExec(t, db.marks("").CreateTable())
	paused, err := db.BeginTx(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer paused.Rollback()
	if _, err := paused.ExecContext(t.Context(), `SET LOCAL idle_in_transaction_session_timeout = '200ms'`); err != nil {
		t.Fatal(err)
	}
	if err := db.marks("").Check(t.Context(), paused, "a", 5); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	err = sqlfence.InTx(ctx, db.DB, nil, func(tx *sql.Tx) error {
		return db.marks("").Check(ctx, tx, "a", 6)
	})
	if err != nil {
		t.Errorf("the successor's transaction failed: %v", err)
	}
	if err := paused.Commit(); err == nil || sqlfence.Retryable(err) {
		t.Errorf("the paused holder's commit = %v, want an error that is not retryable", err)
	}
	if highest := db.number(t, `SELECT token FROM fence`); highest != 6 {
		t.Errorf("the mark is %d, want 6", highest)
	}
}

// waitFor repeats a query until it returns a number other than 0.
func (db database) waitFor(t *testing.T, query string) {
	t.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(30 * time.Second); db.number(t, query) == 0; <-tick.C {
		if time.Now().After(deadline) {
			t.Fatalf("the query still returns 0 after 30s: %s", query)
		}
	}
}

// In SQLite, a check returns ErrRetry if its transaction cannot get the write lock. That happens if
// another transaction is writing, or if this transaction has read from an outdated snapshot.
func TestCheck_SQLite_Busy_ReturnsErrRetry(t *testing.T) {
	db := openSQLite(t, "_txlock=deferred&_pragma=busy_timeout(0)&_pragma=journal_mode(wal)")
	db.mustExec(t, db.marks("").CreateTable(), `INSERT INTO fence VALUES ('a', 1, '', '')`)
	begin := func() *sql.Tx {
		tx, err := db.BeginTx(context.Background(), nil)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = tx.Rollback() })
		return tx
	}
	writer, second, reader := begin(), begin(), begin()
	var n int
	if err := reader.QueryRow(`SELECT count(*) FROM fence`).Scan(&n); err != nil {
		t.Fatal(err)
	}
	if err := db.marks("").Check(t.Context(), writer, "a", 5); err != nil {
		t.Fatal(err)
	}
	if err := db.marks("").Check(t.Context(), second, "a", 6); !errors.Is(err, sqlfence.ErrRetry) {
		t.Errorf("Check during another write = %v, want ErrRetry", err)
	}
	if err := writer.Commit(); err != nil {
		t.Fatal(err)
	}
	if err := db.marks("").Check(t.Context(), reader, "a", 6); !errors.Is(err, sqlfence.ErrRetry) {
		t.Errorf("Check after reading an outdated snapshot = %v, want ErrRetry", err)
	}
	if err := check(t, db, 6); err != nil {
		t.Errorf("Check in a new transaction = %v, want nil", err)
	}
}

func TestCheck_MissingTable_ReturnsTheDatabaseError(t *testing.T) {
	onEach(t, func(t *testing.T, db database) {
		if err := check(t, db, 5); err == nil || sqlfence.Retryable(err) || errors.Is(err, fence.ErrStale) {
			t.Errorf("Check without the table = %v, want an error that is neither retryable nor ErrStale", err)
		}
	})
}
