package fence_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/fence"
)

// Check accepts a token if and only if it is at least as high as all earlier tokens for the same
// resource. A refusal contains the token and the highest token.
func TestGuard_Check_RefusesLowerTokens(t *testing.T) {
	g := fence.Guard{InMemory: true}
	for _, step := range []struct {
		resource string
		token    uint64
		highest  uint64 // the highest token in the refusal, or 0 if the token is accepted
	}{
		{"a", 5, 0},
		{"a", 5, 0},
		{"a", 4, 5},
		{"b", 4, 0}, // resources are independent
		{"a", 1 << 63, 0},
		{"a", 6, 1 << 63},
		{"a", 1<<64 - 1, 0},
		{"a", 1 << 63, 1<<64 - 1},
		{"b", 4, 0},
	} {
		err := g.Check(step.resource, step.token)
		if step.highest == 0 {
			if err != nil {
				t.Errorf("Check(%q, %d) = %v, want nil", step.resource, step.token, err)
			}
			continue
		}
		stale, ok := errors.AsType[*fence.StaleError](err)
		if !ok || !errors.Is(err, fence.ErrStale) {
			t.Fatalf("Check(%q, %d) = %v, want a StaleError", step.resource, step.token, err)
		}
		want := fence.StaleError{Resource: step.resource, Token: step.token, Highest: step.highest}
		if *stale != want {
			t.Errorf("Check(%q, %d) = %+v, want %+v", step.resource, step.token, *stale, want)
		}
	}
}

// 0 is the value of a token that was never set, so Check and Do refuse it.
func TestGuard_RefusesTokenZero(t *testing.T) {
	g := fence.Guard{InMemory: true}
	if err := g.Check("a", 0); !errors.Is(err, fence.ErrToken) {
		t.Errorf("Check of 0 = %v, want ErrToken", err)
	}
	if err := g.Do(t.Context(), "a", 0, func(context.Context) error { t.Error("the write ran"); return nil }); !errors.Is(err, fence.ErrToken) {
		t.Errorf("Do of 0 = %v, want ErrToken", err)
	}
}

// A full guard refuses new resources, and still protects the resources that it knows.
func TestGuard_MaxResources(t *testing.T) {
	g := fence.Guard{InMemory: true, MaxResources: 2}
	for _, resource := range []string{"a", "b"} {
		if err := g.Check(resource, 7); err != nil {
			t.Fatal(err)
		}
	}
	if err := g.Check("c", 9); !errors.Is(err, fence.ErrFull) {
		t.Errorf("a third resource: %v, want ErrFull", err)
	}
	if err := g.Check("a", 6); !errors.Is(err, fence.ErrStale) {
		t.Errorf("an old token for a known resource: %v, want ErrStale", err)
	}
	if !g.Forget("b") {
		t.Error("Forget = false although no write is in progress")
	}
	if err := g.Check("c", 9); err != nil {
		t.Errorf("Check after Forget has made room = %v, want nil", err)
	}
}

// Forget fails while a write to the resource is in progress. A forgotten resource accepts any token.
func TestGuard_Forget(t *testing.T) {
	g := fence.Guard{InMemory: true}
	err := g.Do(t.Context(), "a", 7, func(context.Context) error {
		if g.Forget("a") {
			t.Error("Forget = true while a write is in progress")
		}
		return nil
	})
	if err != nil || g.Highest("a") != 7 {
		t.Fatalf("Do = %v, Highest = %d, want nil and 7", err, g.Highest("a"))
	}
	if !g.Forget("a") || g.Highest("a") != 0 {
		t.Errorf("after Forget, the highest token is %d; want the resource to be forgotten", g.Highest("a"))
	}
	if err := g.Check("a", 1); err != nil {
		t.Errorf("Check of an old token after Forget = %v, want nil", err)
	}
}

// This is the race that breaks a separate check and write: the older write is paused after its check.
// With Do, the newer write waits until the older write has finished, and no further write with the
// older token can begin.
func TestGuard_Do_NewerWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := fence.Guard{InMemory: true}
		var wrote []uint64
		write := func(token uint64) func(context.Context) error {
			return func(context.Context) error { wrote = append(wrote, token); return nil }
		}
		resume := make(chan struct{})
		var all sync.WaitGroup
		all.Go(func() {
			if err := g.Do(t.Context(), "a", 33, func(ctx context.Context) error { <-resume; return write(33)(ctx) }); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait() // 33 has been checked and is paused
		all.Go(func() {
			if err := g.Do(t.Context(), "a", 34, write(34)); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait() // 34 waits
		if len(wrote) > 0 {
			t.Errorf("the tokens %v have written while 33 is paused, want none", wrote)
		}
		if err := g.Do(t.Context(), "a", 33, write(33)); !errors.Is(err, fence.ErrStale) {
			t.Errorf("another 33 while 34 waits: %v, want ErrStale", err)
		}
		if err := g.Do(t.Context(), "b", 1, write(1)); err != nil {
			t.Errorf("a write to another resource returned %v, want nil", err)
		}
		close(resume)
		all.Wait()
		if want := []uint64{1, 33, 34}; !slices.Equal(wrote, want) {
			t.Errorf("the order of the writes is %v, want %v", wrote, want)
		}
	})
}

// A waiting write is refused if a newer token arrives in the meantime, and the newest write then runs.
func TestGuard_Do_OvertakenWhileWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := fence.Guard{InMemory: true}
		resume := make(chan struct{})
		errs := make([]error, 3)
		var all sync.WaitGroup
		for i := range errs {
			all.Go(func() {
				errs[i] = g.Do(t.Context(), "a", uint64(10+i), func(context.Context) error {
					if i == 0 {
						<-resume
					}
					return nil
				})
			})
			synctest.Wait()
		}
		close(resume)
		all.Wait()
		if errs[0] != nil || !errors.Is(errs[1], fence.ErrStale) || errs[2] != nil {
			t.Errorf("the paused, the waiting and the newest write returned %v; want nil, ErrStale, nil", errs)
		}
	})
}

// Writes with the same token do not wait for each other.
func TestGuard_Do_SameTokenDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := fence.Guard{InMemory: true}
		resume := make(chan struct{})
		var all sync.WaitGroup
		all.Go(func() { _ = g.Do(t.Context(), "a", 5, func(context.Context) error { <-resume; return nil }) })
		synctest.Wait()
		ran := false
		if err := g.Do(t.Context(), "a", 5, func(context.Context) error { ran = true; return nil }); err != nil || !ran {
			t.Errorf("a second write with the same token ran: %v, and returned %v; want true and nil", ran, err)
		}
		close(resume)
		all.Wait()
	})
}

// If the context ends while a write waits, Do returns ErrBusy without running the write. The guard
// still remembers the higher token.
func TestGuard_Do_WaitEndsWithTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := fence.Guard{InMemory: true}
		resume := make(chan struct{})
		var all sync.WaitGroup
		all.Go(func() { _ = g.Do(t.Context(), "a", 5, func(context.Context) error { <-resume; return nil }) })
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := g.Do(ctx, "a", 6, func(context.Context) error { t.Error("the write ran"); return nil })
		if !errors.Is(err, fence.ErrBusy) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Do = %v, want ErrBusy and DeadlineExceeded", err)
		}
		close(resume)
		all.Wait()
		if err := g.Check("a", 5); !errors.Is(err, fence.ErrStale) {
			t.Errorf("Check of the older token = %v, want ErrStale", err)
		}
		if err := g.Do(t.Context(), "a", 6, func(context.Context) error { return nil }); err != nil {
			t.Errorf("a retry of the newer write = %v, want nil", err)
		}
	})
}

// Do returns the error of a write. A write that fails or panics does not block later writes.
func TestGuard_Do_FailedWriteDoesNotBlock(t *testing.T) {
	g := fence.Guard{InMemory: true}
	failed := errors.New("disk full")
	if err := g.Do(t.Context(), "a", 1, func(context.Context) error { return failed }); err != failed {
		t.Errorf("Do = %v, want %v", err, failed)
	}
	func() {
		defer func() { _ = recover() }()
		_ = g.Do(t.Context(), "a", 2, func(context.Context) error { panic("bug") })
	}()
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // Do would fail immediately if it had to wait
	if err := g.Do(ctx, "a", 3, func(context.Context) error { return nil }); err != nil {
		t.Errorf("Do after a panic = %v, want nil", err)
	}
}

// A newer token immediately cancels the contexts of the writes in progress, even if it is only passed
// to Check. A write with the same token cancels nothing.
func TestGuard_Do_NewerTokenCancelsOlderWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := fence.Guard{InMemory: true}
		stop := errors.New("stopped")
		var all sync.WaitGroup
		start := time.Now()
		for range 2 {
			all.Go(func() {
				err := g.Do(t.Context(), "a", 33, func(ctx context.Context) error {
					<-ctx.Done()
					want := fence.StaleError{Resource: "a", Token: 33, Highest: 34}
					if got, ok := errors.AsType[*fence.StaleError](context.Cause(ctx)); !ok || *got != want {
						t.Errorf("the cause is %v, want %v", context.Cause(ctx), &want)
					}
					return stop
				})
				if err != stop || time.Since(start) != time.Second {
					t.Errorf("Do = %v after %v, want %v after 1s", err, time.Since(start), stop)
				}
			})
		}
		time.Sleep(time.Second)
		if err := g.Check("a", 34); err != nil {
			t.Error(err)
		}
		all.Wait()
		if err := g.Do(t.Context(), "a", 34, func(ctx context.Context) error { return context.Cause(ctx) }); err != nil {
			t.Errorf("the context of the newest write has ended: %v", err)
		}
	})
}

// With many concurrent writers that each pause before writing, the tokens that Do lets through never
// decrease. The same writers do make stale writes if they use only Check, which shows that the test can
// fail.
func TestGuard_Do_PreventsStaleWritesUnderConcurrency(t *testing.T) {
	if stale := compete(t, func(ctx context.Context, g *fence.Guard, resource string, token uint64, write func() error) error {
		return g.Do(ctx, resource, token, func(context.Context) error { return write() })
	}); stale > 0 {
		t.Errorf("%d stale writes through Do, want none", stale)
	}
	if stale := compete(t, func(_ context.Context, g *fence.Guard, resource string, token uint64, write func() error) error {
		if err := g.Check(resource, token); err != nil {
			return err
		}
		return write()
	}); stale == 0 {
		t.Error("inconclusive: a separate check and write caused no stale write")
	}
}

// compete runs 8 writers with random tokens in a synctest bubble. It returns the number of writes that
// followed a write with a higher token.
func compete(t *testing.T, do func(ctx context.Context, g *fence.Guard, resource string, token uint64, write func() error) error) (stale int) {
	synctest.Test(t, func(t *testing.T) {
		g := fence.Guard{InMemory: true}
		var mu sync.Mutex // guards written, accepted and refused
		written := make(map[string][]uint64)
		accepted, refused := 0, 0
		var all sync.WaitGroup
		for writer := range 8 {
			random := rand.New(rand.NewPCG(1, uint64(writer)))
			all.Go(func() {
				for round := range 250 {
					resource := fmt.Sprint("r", random.IntN(3))
					token := uint64(round) + 1 + random.Uint64N(20)
					err := do(t.Context(), &g, resource, token, func() error {
						time.Sleep(time.Duration(random.IntN(5)) * time.Millisecond)
						mu.Lock()
						defer mu.Unlock()
						written[resource] = append(written[resource], token)
						return nil
					})
					mu.Lock()
					if err == nil {
						accepted++
					} else if errors.Is(err, fence.ErrStale) {
						refused++
					} else {
						t.Error(err)
					}
					mu.Unlock()
				}
			})
		}
		all.Wait()
		if accepted < 100 || refused < 100 {
			t.Errorf("inconclusive: %d writes were accepted and %d refused, want at least 100 of each", accepted, refused)
		}
		for _, tokens := range written {
			highest := uint64(0)
			for _, token := range tokens {
				if token < highest {
					stale++
				}
				highest = max(highest, token)
			}
		}
	})
	return stale
}
