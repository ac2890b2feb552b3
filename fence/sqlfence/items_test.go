package sqlfence_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"leasehold/fence/sqlfence"
)

var items = sqlfence.Items[string]{Dialect: sqlfence.PostgreSQL, Table: "batch", Key: "id"}

// Claim returns the rows that the database returns, and reports a serialization failure as ErrRetry.
func TestItems_Claim_ReturnsRowsAndErrors(t *testing.T) {
	db, s := play(t, exchange{rows: [][]driver.Value{{"x", int64(3)}, {"y", int64(1)}}}, exchange{err: stateError("40001")})
	got, err := items.Claim(t.Context(), db, "w1", 1500*time.Millisecond, 2)
	if err != nil || len(got) != 2 || got[0].Key != "x" || got[0].Fence != 3 || got[1].Key != "y" || got[1].Fence != 1 {
		t.Errorf("Claim = %v, %v; want x with fence 3 and y with fence 1", got, err)
	}
	if args := s.calls[0].args; args[0].Value != got[0].ID || args[1].Value != int64(1500) || args[2].Value != int64(2) {
		t.Errorf("the query has the arguments %v, want the items' ID, 1500 and 2", args)
	}
	if _, err := items.Claim(t.Context(), db, "w1", time.Second, 2); !errors.Is(err, sqlfence.ErrRetry) {
		t.Errorf("a serialization failure: %v, want ErrRetry", err)
	}
}

// A failed extension returns the claim, with the earliest time at which it may end.
func TestItems_Extend_KeepsTheClaimAfterAnError(t *testing.T) {
	broken := exchange{err: errors.New("connection reset")}
	db, _ := play(t, broken, broken, exchange{n: 0}, exchange{})
	claim := sqlfence.Item[string]{Key: "x", Fence: 3, ID: "w1", Until: time.Now().Add(time.Hour)}
	for _, ttl := range []time.Duration{0, 2 * time.Hour} {
		if item, err := items.Extend(t.Context(), db, claim, ttl); err == nil || item != claim {
			t.Errorf("extending for %v returned %+v, %v; want the unchanged item and an error", ttl, item, err)
		}
	}
	item, err := items.Extend(t.Context(), db, claim, time.Minute)
	if err == nil || item.Fence != 3 || item.Until.IsZero() || time.Until(item.Until) > time.Minute {
		t.Errorf("shortening returned %+v, %v; want the shorter time and an error", item, err)
	}
	item, err = items.Extend(t.Context(), db, claim, time.Minute)
	if !errors.Is(err, sqlfence.ErrItemLost) || item.Key != "x" || !item.Until.IsZero() {
		t.Errorf("extending a lost claim returned %+v, %v; want no time left", item, err)
	}
}

// A driver may return the cause of the context, which can be the loss of another item.
func TestItems_Extend_LossOfAnotherItem_KeepsTheClaim(t *testing.T) {
	db, _ := play(t, exchange{err: fmt.Errorf("canceled: %w", &sqlfence.ItemError{Table: "batch", Key: "other"})})
	claim := sqlfence.Item[string]{Key: "x", Fence: 3, ID: "w1", Until: time.Now().Add(time.Hour)}
	if item, err := items.Extend(t.Context(), db, claim, 2*time.Hour); err == nil || item != claim {
		t.Errorf("extending returned %+v, %v; want the unchanged item and an error", item, err)
	}
}

// A driver may return the cause of the context, which can be the error of another statement.
func TestItems_Complete_Canceled_ConcludesNothingFromTheCause(t *testing.T) {
	causes := []error{sql.ErrNoRows, fmt.Errorf("other: %w", sql.ErrNoRows), stateError("40001"), errors.New("database is locked")}
	for _, cause := range causes {
		for statement, before := range map[string][]exchange{"update": nil, "read": {{n: 0}}} {
			ctx, cancel := context.WithCancelCause(t.Context())
			db, _ := play(t, append(before, exchange{err: cause, cancel: cancel})...)
			err := items.Complete(ctx, db, sqlfence.Item[string]{Key: "x", Fence: 3, ID: "w1"})
			if !errors.Is(err, cause) || errors.Is(err, sqlfence.ErrRetry) {
				t.Errorf("canceled during the %s with %q: got %v, want only the cause", statement, cause, err)
			}
		}
	}
}

// Items rejects invalid settings and arguments without sending a statement.
func TestItems_RejectsInvalidArguments(t *testing.T) {
	db, _ := play(t)
	for name, call := range map[string]func() error{
		"no dialect": func() error {
			_, err := sqlfence.Items[string]{Table: "batch", Key: "id"}.Claim(t.Context(), db, "w1", time.Second, 1)
			return err
		},
		"no table": func() error {
			return sqlfence.Items[string]{Dialect: sqlfence.SQLite, Key: "id"}.Complete(t.Context(), db, sqlfence.Item[string]{})
		},
		"no limit":     func() error { _, err := items.Claim(t.Context(), db, "w1", time.Second, 0); return err },
		"no time":      func() error { _, err := items.Claim(t.Context(), db, "w1", 0, 1); return err },
		"extend for 0": func() error { _, err := items.Extend(t.Context(), db, sqlfence.Item[string]{}, 0); return err },
	} {
		if err := call(); err == nil || strings.Contains(err.Error(), "script") {
			t.Errorf("%s: got %v, want an error before the database is used", name, err)
		}
	}
}

// The message says what has happened to the item.
func TestItemError_Texts(t *testing.T) {
	for want, e := range map[string]*sqlfence.ItemError{
		"batch x was claimed with fence 1, and no longer exists":                           {},
		"batch x was claimed with fence 1, and was completed with fence 2":                 {Now: 2, Done: true},
		"batch x was claimed with fence 1, and was released":                               {Now: 1},
		`batch x was claimed with fence 1, and was claimed again with fence 2 by "worker"`: {Now: 2, Owner: "worker"},
	} {
		e.Table, e.Key, e.Fence = "batch", "x", 1
		if got := e.Error(); got != "the claim has ended: "+want {
			t.Errorf("got  %s\nwant the claim has ended: %s", got, want)
		}
	}
}
