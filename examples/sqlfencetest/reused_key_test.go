package sqlfencetest

import (
	"errors"
	"testing"

	"leasehold/fence/sqlfence"
)

func claimOne(t *testing.T, db database, items sqlfence.Items[int64], owner string) sqlfence.Item[int64] {
	t.Helper()
	claimed, err := items.Claim(t.Context(), db, owner, hour, 1)
	if err != nil || len(claimed) != 1 {
		t.Fatalf("%s claimed %v, %v, want one item", owner, claimed, err)
	}
	return claimed[0]
}

// rebuilt returns the item as a program has it that stores or sends only the key and the fence.
func rebuilt(item sqlfence.Item[int64]) sqlfence.Item[int64] {
	return sqlfence.Item[int64]{Key: item.Key, Fence: item.Fence}
}

func TestItems_ReusedKey_RefusesTheOldClaim(t *testing.T) {
	for name, test := range map[string]struct {
		randomFences, rebuild bool
		oldOwner, newOwner    string
	}{
		"another owner":               {oldOwner: "a", newOwner: "b"},
		"empty owner":                 {oldOwner: "", newOwner: "b"},
		"random fences, same owner":   {randomFences: true, oldOwner: "a", newOwner: "a"},
		"random fences, rebuilt item": {randomFences: true, rebuild: true, oldOwner: "a", newOwner: "b"},
	} {
		t.Run(name, func(t *testing.T) {
			onEach(t, func(t *testing.T, db database) {
				ctx, items := t.Context(), batches(t, db, 1)
				items.RandomFences = test.randomFences
				old := claimOne(t, db, items, test.oldOwner)
				if test.rebuild {
					old = rebuilt(old)
				}
				db.mustExec(t, `DELETE FROM batch`, `INSERT INTO batch (id) VALUES (1)`)
				current := claimOne(t, db, items, test.newOwner)

				_, err := items.Extend(ctx, db, old, hour)
				for call, err := range map[string]error{"Extend": err, "Release": items.Release(ctx, db, old), "Complete": items.Complete(ctx, db, old)} {
					if !errors.Is(err, sqlfence.ErrItemLost) {
						t.Errorf("%s with the old claim = %v, want ErrItemLost", call, err)
					}
				}
				if err := items.Complete(ctx, db, current); err != nil {
					t.Errorf("Complete with the current claim: %v", err)
				}
				lost, ok := errors.AsType[*sqlfence.ItemError](items.Complete(ctx, db, old))
				if !ok || lost.Done && lost.Now == old.Fence {
					t.Errorf("the old claim appears to have completed the new row: %v", lost)
				}
			})
		})
	}
}

func TestItems_RebuiltItem_Completes(t *testing.T) {
	onEach(t, func(t *testing.T, db database) {
		items := batches(t, db, 1)
		item, err := items.Extend(t.Context(), db, rebuilt(claimOne(t, db, items, "a")), hour)
		if err := errors.Join(err, items.Complete(t.Context(), db, item)); err != nil {
			t.Fatal(err)
		}
		again, ok := errors.AsType[*sqlfence.ItemError](items.Complete(t.Context(), db, item))
		if !ok || !again.Done || again.Now != item.Fence {
			t.Errorf("a second Complete = %v, want it to report the first", again)
		}
	})
}

// Workers get the setting one by one, on a table that is in use.
func TestItems_RandomFences_RiseAmongOtherWorkers(t *testing.T) {
	onEach(t, func(t *testing.T, db database) {
		items := batches(t, db, 1)
		previous := claimOne(t, db, items, "a")
		for _, items.RandomFences = range []bool{true, true, false, true} {
			db.expire(t, 1)
			next := claimOne(t, db, items, "a")
			if next.Fence <= previous.Fence {
				t.Fatalf("fence %d follows fence %d", next.Fence, previous.Fence)
			}
			previous = next
		}
	})
}
