package sqlfence_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"testing"
	"testing/synctest"

	"leasehold/fence"
	"leasehold/fence/sqlfence"
)

// stateError has an SQLSTATE code, like the errors of PostgreSQL drivers.
type stateError string

func (e stateError) Error() string    { return "driver: " + string(e) }
func (e stateError) SQLState() string { return string(e) }

var (
	accepted = exchange{rows: [][]driver.Value{{int64(7)}}}
	refused  = exchange{}
	ok       = exchange{}
)

// Check translates each response of the database into the right error.
func TestCheck_TranslatesDatabaseResponses(t *testing.T) {
	broken := errors.New("connection reset")
	for _, test := range []struct {
		name      string
		cluster   string
		responses []exchange
		is        error
		says      string
	}{
		{"accepted", "", []exchange{accepted}, nil, ""},
		{"stale", "", []exchange{refused, {rows: [][]driver.Value{{int64(9), ""}}}}, fence.ErrStale, "seen token 9, which is higher than 7"},
		{"stale, pinned", "c1", []exchange{refused, {rows: [][]driver.Value{{int64(9), "c1"}}}}, fence.ErrStale, "seen token 9"},
		{"another cluster", "c2", []exchange{refused, {rows: [][]driver.Value{{int64(5), "c1"}}}}, fence.ErrCluster, `this token is from "c2"`},
		{"no cluster", "", []exchange{refused, {rows: [][]driver.Value{{int64(5), "c1"}}}}, fence.ErrCluster, "has no cluster ID"},
		{"serialization failure", "", []exchange{{err: stateError("40001")}}, sqlfence.ErrRetry, "40001"},
		{"deadlock", "", []exchange{{err: stateError("40P01")}}, sqlfence.ErrRetry, "40P01"},
		{"busy", "", []exchange{{err: errors.New("sqlite3: database is locked")}}, sqlfence.ErrRetry, "locked"},
		{"table locked", "", []exchange{{err: errors.New("database table is locked: fence")}}, sqlfence.ErrRetry, "locked"},
		{"failure while reading the mark", "", []exchange{refused, {err: stateError("40001")}}, sqlfence.ErrRetry, "40001"},
		{"broken", "", []exchange{{err: broken}}, broken, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			db, _ := play(t, append([]exchange{ok}, test.responses...)...)
			tx, err := db.Begin()
			if err != nil {
				t.Fatal(err)
			}
			defer tx.Rollback()
			err = sqlfence.Fence{Dialect: sqlfence.PostgreSQL, ClusterID: test.cluster, Table: "public.fence"}.Check(t.Context(), tx, "a", 7)
			if !errors.Is(err, test.is) || err != nil && !strings.Contains(err.Error(), test.says) {
				t.Errorf("Check = %v, want %v with the text %q", err, test.is, test.says)
			}
			if got, want := errors.Is(err, sqlfence.ErrRetry), test.is == sqlfence.ErrRetry; got != want {
				t.Errorf("errors.Is(err, ErrRetry) = %v, want %v", got, want)
			}
		})
	}
}

// Each dialect uses the placeholders of its database, and the largest token is sent unchanged.
func TestCheck_UsesTheDialectsPlaceholders(t *testing.T) {
	for d, placeholder := range map[sqlfence.Dialect]string{sqlfence.PostgreSQL: "$", sqlfence.SQLite: "?"} {
		db, s := play(t, ok, accepted)
		tx, err := db.Begin()
		if err != nil {
			t.Fatal(err)
		}
		marks := sqlfence.Fence{Dialect: d, Table: "app.fence"}
		if err := marks.Check(t.Context(), tx, "a", sqlfence.MaxToken); err != nil {
			t.Fatal(err)
		}
		if err := tx.Rollback(); err != nil {
			t.Fatal(err)
		}
		call := s.calls[1]
		if want := fmt.Sprintf("VALUES (%[1]s1, %[1]s2, %[1]s3,", placeholder); !strings.Contains(call.query, want) {
			t.Errorf("%v sends %s\nwant it to contain %s", d, call.query, want)
		}
		if got := call.args[1].Value; got != int64(math.MaxInt64) {
			t.Errorf("the token is sent as %v, want MaxInt64", got)
		}
	}
}

// Check rejects an invalid token or dialect without sending a statement.
func TestCheck_RejectsInvalidArguments(t *testing.T) {
	for _, test := range []struct {
		dialect sqlfence.Dialect
		token   uint64
		says    string
	}{
		{sqlfence.PostgreSQL, 0, "tokens begin at 1"},
		{sqlfence.PostgreSQL, math.MaxInt64 + 1, "token 9223372036854775808 for resource \"a\" does not fit into a bigint"},
		{sqlfence.SQLite, math.MaxUint64, "does not fit"},
		{0, 7, "Dialect(0) is not a dialect"},
		{3, 7, "Dialect(3) is not a dialect"},
	} {
		db, s := play(t, ok)
		tx, err := db.Begin()
		if err != nil {
			t.Fatal(err)
		}
		err = sqlfence.Fence{Dialect: test.dialect, Table: "app.fence"}.Check(t.Context(), tx, "a", test.token)
		if err == nil || !strings.Contains(err.Error(), test.says) {
			t.Errorf("%v, token %d: %v, want %q", test.dialect, test.token, err, test.says)
		}
		_, isRangeError := errors.AsType[*sqlfence.RangeError](err)
		if want := test.token > math.MaxInt64; isRangeError != want {
			t.Errorf("%v, token %d: Check returned a %T, want a RangeError: %t", test.dialect, test.token, err, want)
		}
		if err := tx.Rollback(); err != nil || len(s.calls) != 2 {
			t.Errorf("the driver received %v (rollback error %v), want only BEGIN and ROLLBACK", s.calls, err)
		}
	}
}

// InTx retries a transaction after a conflict, but not after any other error.
func TestInTx_RetriesOnlyAfterAConflict(t *testing.T) {
	lost, conflict := errors.New("connection reset"), exchange{err: stateError("40001")}
	for _, test := range []struct {
		name      string
		responses []exchange
		want      error
		calls     string
	}{
		{"committed", []exchange{ok, accepted, ok}, nil, "BEGIN check COMMIT"},
		{"conflict in the check", []exchange{ok, conflict, ok, accepted, ok}, nil, "BEGIN check ROLLBACK BEGIN check COMMIT"},
		{"conflict in the commit", []exchange{ok, accepted, conflict, ok, accepted, ok}, nil, "BEGIN check COMMIT BEGIN check COMMIT"},
		{"conflict in the begin", []exchange{conflict, conflict, ok, accepted, ok}, nil, "BEGIN BEGIN BEGIN check COMMIT"},
		// The commit may have succeeded, so InTx must not retry.
		{"commit lost", []exchange{ok, accepted, {err: lost}}, lost, "BEGIN check COMMIT"},
		{"stale", []exchange{ok, refused, {rows: [][]driver.Value{{int64(9), ""}}}}, fence.ErrStale, "BEGIN check read ROLLBACK"},
	} {
		t.Run(test.name, func(t *testing.T) {
			db, s := play(t, test.responses...)
			err := sqlfence.InTx(t.Context(), db, nil, func(tx *sql.Tx) error {
				return sqlfence.Check(t.Context(), tx, sqlfence.SQLite, "a", 7)
			})
			if !errors.Is(err, test.want) {
				t.Errorf("InTx = %v, want %v", err, test.want)
			}
			var calls []string
			for _, call := range s.calls {
				word, _, _ := strings.Cut(call.query, " ")
				if name := map[string]string{"INSERT": "check", "SELECT": "read"}[word]; name != "" {
					word = name
				}
				calls = append(calls, word)
			}
			if got := strings.Join(calls, " "); got != test.calls {
				t.Errorf("the driver received %s, want %s", got, test.calls)
			}
		})
	}
}

// A program takes sql.ErrNoRows for "no data yet", and would go on to write after a check that was undone.
func TestInTx_RolledBack_DoesNotLookLikeAMissingRow(t *testing.T) {
	for _, missing := range []error{sql.ErrNoRows, fmt.Errorf("load the report: %w", sql.ErrNoRows), errors.Join(io.EOF, sql.ErrNoRows)} {
		db, _ := play(t, ok)
		err := sqlfence.InTx(t.Context(), db, nil, func(*sql.Tx) error { return missing })
		if err == nil || errors.Is(err, sql.ErrNoRows) {
			t.Fatalf("for %q, InTx returned %v, want an error that does not match sql.ErrNoRows", missing, err)
		}
		for _, want := range []string{"rolled back", "must return nil", missing.Error()} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("InTx returned %q, want the text %q", err, want)
			}
		}
	}
}

func TestCheck_RefusalWithoutAMark_DoesNotLookLikeAMissingRow(t *testing.T) {
	db, _ := play(t, ok, refused, refused)
	tx, err := db.Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback()
	if err := sqlfence.Check(t.Context(), tx, sqlfence.SQLite, "a", 7); err == nil || errors.Is(err, sql.ErrNoRows) {
		t.Errorf("Check returned %v, want an error that does not match sql.ErrNoRows", err)
	}
}

// Read commits the mark before it calls its function, so a missing row is a valid result.
func TestRead_ReturnsAMissingRow(t *testing.T) {
	db, _ := play(t, ok, exchange{rows: [][]driver.Value{{int64(7), ""}}})
	err := sqlfence.Fence{Dialect: sqlfence.SQLite}.Read(t.Context(), db, "a", 7, func(*sql.Tx) error { return sql.ErrNoRows })
	if !errors.Is(err, sql.ErrNoRows) {
		t.Errorf("Read returned %v, want sql.ErrNoRows", err)
	}
}

// If every attempt has a conflict, InTx stops when its context ends. The error contains both the
// context's error and the last conflict.
func TestInTx_ContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		responses := make([]exchange, 1000)
		for i := range responses {
			responses[i] = exchange{err: errors.New("database is locked")}
		}
		s := &script{responses: responses}
		db := sql.OpenDB(connector{s})
		defer db.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 1e9)
		defer cancel()
		err := sqlfence.InTx(ctx, db, nil, func(*sql.Tx) error { return nil })
		if !errors.Is(err, context.DeadlineExceeded) || !sqlfence.Retryable(err) {
			t.Errorf("InTx = %v, want both the deadline and the conflict", err)
		}
		if len(s.calls) < 10 || len(s.calls) > 200 {
			t.Errorf("InTx made %d attempts in a second, want 10 to 200", len(s.calls))
		}
	})
}

// Each dialect uses its own column type for the timestamp.
func TestCreateTable_UsesTheDialectsTypes(t *testing.T) {
	for d, word := range map[sqlfence.Dialect]string{sqlfence.PostgreSQL: "timestamptz", sqlfence.SQLite: "text NOT NULL  "} {
		create := sqlfence.Fence{Dialect: d, Table: "app.fence"}.CreateTable()
		if !strings.Contains(create, "updated_at "+word) {
			t.Errorf("%v creates the table with %s\nwant updated_at %s", d, create, word)
		}
	}
}
