package sqlfencetest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"leasehold/fence/sqlfence"
)

const hour = time.Hour

// batches creates a table of n items with the keys 1 to n.
func batches(t *testing.T, db database, n int) sqlfence.Items[int64] {
	db.mustExec(t, `CREATE TABLE batch (id bigint PRIMARY KEY)`, `CREATE TABLE result (batch bigint, worker text)`)
	db.mustExec(t, db.dialect.ItemColumns("batch", "id")...)
	for id := range n {
		db.mustExec(t, fmt.Sprintf(`INSERT INTO batch (id) VALUES (%d)`, id+1))
	}
	return sqlfence.Items[int64]{Dialect: db.dialect, Table: "batch", Key: "id"}
}

// expire makes the claim of an item expire.
func (db database) expire(t *testing.T, id int64) {
	past := "0"
	if db.dialect == sqlfence.PostgreSQL {
		past = "'epoch'"
	}
	db.mustExec(t, fmt.Sprintf(`UPDATE batch SET lease_until = %s WHERE id = %d AND lease_until IS NOT NULL`, past, id))
}

func keys[K any](items []sqlfence.Item[K]) (all []K) {
	for _, item := range items {
		all = append(all, item.Key)
	}
	return all
}

// Claim returns at most limit items, and never an item whose current claim has not expired.
func TestItems_Claim_TakesOnlyAvailableItems(t *testing.T) {
	onEach(t, func(t *testing.T, db database) {
		items := batches(t, db, 5)
		claim := func(owner string, limit int, want ...int64) []sqlfence.Item[int64] {
			t.Helper()
			before := time.Now()
			got, err := items.Claim(t.Context(), db, owner, hour, limit)
			if err != nil {
				t.Fatal(err)
			}
			all := keys(got)
			slices.Sort(all)
			if !slices.Equal(all, want) {
				t.Errorf("%s got %v, want %v", owner, all, want)
			}
			for _, item := range got {
				if item.Until.Before(before.Add(hour)) || item.Until.After(time.Now().Add(hour)) {
					t.Errorf("Until is %v for a claim made at %v, want an hour later", item.Until, before)
				}
			}
			return got
		}
		a := claim("a", 2, 1, 2)
		claim("b", 2, 3, 4)
		claim("c", 9, 5)
		claim("d", 9)
		if a[0].Fence != 1 {
			t.Errorf("the first claim has fence %d, want 1", a[0].Fence)
		}
		db.expire(t, 2)
		if again := claim("d", 9, 2); again[0].Fence != 2 {
			t.Errorf("the second claim has fence %d, want 2", again[0].Fence)
		}
	})
}

// Claim stores the expiry time by the database's clock, in the unit that the database expects.
func TestItems_Claim_StoresTheTTL(t *testing.T) {
	onEach(t, func(t *testing.T, db database) {
		items := batches(t, db, 1)
		if _, err := items.Claim(t.Context(), db, "a", 90*time.Second, 1); err != nil {
			t.Fatal(err)
		}
		left := `SELECT CAST(lease_until - (julianday('now') - 2440587.5) * 86400000 AS integer) FROM batch`
		if db.dialect == sqlfence.PostgreSQL {
			left = `SELECT CAST(extract(epoch FROM lease_until - clock_timestamp()) * 1000 AS bigint) FROM batch`
		}
		if got := db.number(t, left); got > 90_000 || got < 60_000 {
			t.Errorf("a claim for 90 s has %d ms left, want 60000 to 90000", got)
		}
	})
}

func TestItems_LongestTTL_KeepsTheClaim(t *testing.T) {
	onEach(t, func(t *testing.T, db database) {
		items := batches(t, db, 1)
		stillClaimed := func(after string) {
			t.Helper()
			if got, err := items.Claim(t.Context(), db, "b", hour, 1); err != nil || len(got) != 0 {
				t.Fatalf("after %s, another owner claimed %v, %v", after, got, err)
			}
		}
		got, err := items.Claim(t.Context(), db, "a", math.MaxInt64, 1)
		if err != nil || len(got) != 1 {
			t.Fatalf("Claim = %v, %v; want one item", got, err)
		}
		stillClaimed("Claim")
		if _, err := items.Extend(t.Context(), db, got[0], math.MaxInt64); err != nil {
			t.Fatal(err)
		}
		stillClaimed("Extend")
	})
}

// Item.Until passes before another owner can claim the row, even if the TTL is not a whole number of
// milliseconds.
func TestItems_Until_PassesBeforeTheNextClaim(t *testing.T) {
	onEach(t, func(t *testing.T, db database) {
		items := batches(t, db, 1)
		claim := func(owner string) []sqlfence.Item[int64] {
			got, err := items.Claim(t.Context(), db, owner, 3*time.Millisecond+900*time.Microsecond, 1)
			if err != nil {
				t.Fatal(err)
			}
			return got
		}
		first := claim("a")
		for range 50 {
			next := claim("b")
			for len(next) == 0 && time.Since(first[0].Until) < 10*time.Second {
				next = claim("b")
			}
			if early := time.Until(first[0].Until); early > 0 || len(next) == 0 {
				t.Fatalf("the next owner claimed %v with %v left before Until, want one item and no time left", next, early)
			}
			first = next
		}
	})
}

// In PostgreSQL, the TTL of an extension starts at the statement, not at the beginning of its
// transaction.
func TestItems_Extend_CountsFromTheStatement(t *testing.T) {
	db := postgres(t)
	items := batches(t, db, 1)
	got, err := items.Claim(t.Context(), db, "a", hour, 1)
	if err != nil {
		t.Fatal(err)
	}
	late := 0
	err = sqlfence.InTx(t.Context(), db.DB, nil, func(tx *sql.Tx) error {
		if _, err := tx.ExecContext(t.Context(), `SELECT pg_sleep(0.1)`); err != nil {
			return err
		}
		if _, err := items.Extend(t.Context(), tx, got[0], hour); err != nil {
			return err
		}
		return tx.QueryRowContext(t.Context(), `SELECT count(*) FROM batch WHERE lease_until >= now() + interval '1 hour 100 milliseconds'`).Scan(&late)
	})
	if err != nil || late != 1 {
		t.Errorf("the TTL was not counted from the statement (error %v)", err)
	}
}

// Only the latest claim can complete, extend or release an item. The error of a refusal says what has
// happened to the item.
func TestItems_OnlyTheLatestClaimChangesAnItem(t *testing.T) {
	onEach(t, func(t *testing.T, db database) {
		items := batches(t, db, 1)
		claim := func(owner string) sqlfence.Item[int64] {
			t.Helper()
			got, err := items.Claim(t.Context(), db, owner, hour, 1)
			if err != nil || len(got) != 1 {
				t.Fatalf("%s claimed %v (error %v), want one item", owner, got, err)
			}
			return got[0]
		}
		refused := func(what string, err error, want sqlfence.ItemError) {
			t.Helper()
			got, ok := errors.AsType[*sqlfence.ItemError](err)
			if !ok || !errors.Is(err, sqlfence.ErrItemLost) || !reflect.DeepEqual(*got, want) {
				t.Errorf("%s: %v, want %v", what, err, &want)
			}
		}
		ctx := t.Context()

		a := claim("a")
		db.expire(t, 1)
		a, err := items.Extend(ctx, db, a, hour) // the claim has expired, but nobody has replaced it
		if err != nil {
			t.Fatal(err)
		}
		if none, err := items.Claim(ctx, db, "b", hour, 1); err != nil || len(none) != 0 {
			t.Fatalf("Claim after the extension = %v, %v; want no items", none, err)
		}
		db.expire(t, 1)
		b := claim("b")
		replaced := sqlfence.ItemError{Table: "batch", Key: int64(1), Fence: 1, Now: 2, Owner: "b"}
		refused("Complete of a replaced claim", items.Complete(ctx, db, a), replaced)
		refused("Release of a replaced claim", items.Release(ctx, db, a), replaced)
		_, err = items.Extend(ctx, db, a, hour)
		refused("Extend of a replaced claim", err, replaced)

		if err := items.Release(ctx, db, b); err != nil {
			t.Fatal(err)
		}
		refused("Complete after Release", items.Complete(ctx, db, b),
			sqlfence.ItemError{Table: "batch", Key: int64(1), Fence: 2, Now: 2, Owner: "b"})
		c := claim("c")
		db.expire(t, 1)
		if err := items.Complete(ctx, db, c); err != nil { // the claim has expired, but nobody has replaced it
			t.Fatal(err)
		}
		refused("a second Complete", items.Complete(ctx, db, c),
			sqlfence.ItemError{Table: "batch", Key: int64(1), Fence: 3, Now: 3, Owner: "c", Done: true})
		if none, err := items.Claim(ctx, db, "d", hour, 1); err != nil || len(none) != 0 {
			t.Errorf("Claim after Complete = %v, %v; want no items", none, err)
		}
		db.mustExec(t, `DELETE FROM batch`)
		refused("Complete of a deleted item", items.Complete(ctx, db, c), sqlfence.ItemError{Table: "batch", Key: int64(1), Fence: 3})
	})
}

// Tables and columns may have names that need quoting, and keys may be strings.
func TestItems_SupportsAnyNameAndStringKeys(t *testing.T) {
	onEach(t, func(t *testing.T, db database) {
		schema := map[sqlfence.Dialect]string{sqlfence.SQLite: "main.", sqlfence.PostgreSQL: "public."}[db.dialect]
		items := sqlfence.Items[string]{Dialect: db.dialect, Table: schema + "order", Key: "the \"key\" of `a` $1 ?2"}
		db.mustExec(t, "CREATE TABLE \"order\" (\"the \"\"key\"\" of `a` $1 ?2\" text PRIMARY KEY)")
		db.mustExec(t, db.dialect.ItemColumns(items.Table, items.Key)...)
		db.mustExec(t, "INSERT INTO \"order\" (\"the \"\"key\"\" of `a` $1 ?2\") VALUES ('x')")
		got, err := items.Claim(t.Context(), db, "a", hour, 1)
		if err != nil || len(got) != 1 || got[0].Key != "x" {
			t.Fatalf("Claim = %v, %v; want the item x", got, err)
		}
		if _, err := items.Extend(t.Context(), db, got[0], hour); err != nil {
			t.Error(err)
		}
		if err := items.Complete(t.Context(), db, got[0]); err != nil {
			t.Error(err)
		}
	})
}

// If the key column does not exist, every statement fails and no row changes.
func TestItems_UnknownKeyColumn_Fails(t *testing.T) {
	onEach(t, func(t *testing.T, db database) {
		items := batches(t, db, 5)
		if _, err := items.Claim(t.Context(), db, "a", hour, 1); err != nil {
			t.Fatal(err)
		}
		state := func() int {
			return db.number(t, `SELECT count(*) FROM batch WHERE owner = '' AND fence = 0 AND lease_until IS NULL AND done_at IS NULL`)
		}
		before := state()
		items.Key = "batch_id"
		if got, err := items.Claim(t.Context(), db, "b", hour, 1); err == nil {
			t.Errorf("Claim returned %v, want an error", got)
		}
		// If SQLite read the unknown name as a string, this key would match every row.
		named := sqlfence.Items[string]{Dialect: db.dialect, Table: "batch", Key: "batch_id"}
		item := sqlfence.Item[string]{Key: "batch_id", Fence: 1, ID: "a"}
		if err := named.Complete(t.Context(), db, item); err == nil || errors.Is(err, sqlfence.ErrItemLost) {
			t.Errorf("complete: %v, want an error of the database", err)
		}
		columns := db.dialect.ItemColumns("result", "batch_id")
		db.mustExec(t, columns[:4]...)
		if _, err := db.ExecContext(t.Context(), columns[4]); err == nil {
			t.Error("an index on the unknown column was created, want an error")
		}
		if after := state(); before != 4 || after != before {
			t.Errorf("%d rows are unclaimed now and %d were before, want 4 both times", after, before)
		}
	})
}

// In PostgreSQL, Claim skips rows that an open transaction has claimed or completed, instead of waiting
// for that transaction.
func TestItems_Claim_SkipsLocked(t *testing.T) {
	db := postgres(t)
	items := batches(t, db, 3)
	mine, err := items.Claim(t.Context(), db, "a", hour, 1)
	if err != nil {
		t.Fatal(err)
	}
	tx, err := db.BeginTx(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback()
	if _, err := items.Claim(t.Context(), tx, "b", hour, 1); err != nil {
		t.Fatal(err)
	}
	if err := items.Complete(t.Context(), tx, mine[0]); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	got, err := items.Claim(ctx, db, "c", hour, 3)
	if err != nil || !slices.Equal(keys(got), []int64{3}) {
		t.Errorf("Claim during an open transaction = %v, %v; want only item 3", got, err)
	}
}

// Every item gets exactly one result, although workers lose claims and then still try to complete them.
func TestItems_OneResultEach(t *testing.T) {
	const n = 300
	onEach(t, func(t *testing.T, db database) {
		items := batches(t, db, n)
		var lost atomic.Int64
		complete := func(worker string, item sqlfence.Item[int64]) error {
			return sqlfence.InTx(t.Context(), db.DB, nil, func(tx *sql.Tx) error {
				if _, err := tx.ExecContext(t.Context(), `INSERT INTO result VALUES ($1, $2)`, item.Key, worker); err != nil {
					return err
				}
				return items.Complete(t.Context(), tx, item)
			})
		}
		var all sync.WaitGroup
		for w := range writers {
			worker := fmt.Sprint("w", w)
			all.Go(func() {
				var paused []sqlfence.Item[int64] // expired claims that this worker still considers valid
				for {
					got, err := items.Claim(t.Context(), db, worker, hour, 1+rand.IntN(4))
					if err != nil {
						t.Error(err)
						return
					}
					if len(got) == 0 {
						break
					}
					for _, item := range got {
						if rand.IntN(4) == 0 {
							db.expire(t, item.Key)
							paused = append(paused, item)
						} else if err := complete(worker, item); err != nil {
							t.Error(err)
						}
					}
				}
				for _, item := range paused {
					if err := complete(worker, item); errors.Is(err, sqlfence.ErrItemLost) {
						lost.Add(1)
					} else if err != nil {
						t.Error(err)
					}
				}
			})
		}
		all.Wait()
		t.Logf("%d claims were lost and refused", lost.Load())
		if lost.Load() == 0 {
			t.Error("no claim was lost: inconclusive")
		}
		if results := db.number(t, `SELECT count(*) FROM result`); results != n {
			t.Errorf("there are %d results for %d items, want one each", results, n)
		}
		if distinct := db.number(t, `SELECT count(DISTINCT batch) FROM result`); distinct != n {
			t.Errorf("%d of %d items have a result", distinct, n)
		}
	})
}
