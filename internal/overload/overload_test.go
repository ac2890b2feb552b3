package overload

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestGate_ToleratesABurstButNotALastingOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := Gate{BurstWait: 100 * time.Millisecond}
		for _, step := range []struct {
			what        string
			pause, wait time.Duration
			want        bool
		}{
			{"a burst", 0, 100 * time.Millisecond, true},
			{"more than a burst", 0, 101 * time.Millisecond, false},
			{"a short wait under overload", 0, 10 * time.Millisecond, true},
			{"a longer wait under overload", calmAfter / 2, 11 * time.Millisecond, false},
			{"a longer wait soon after the latest refusal", calmAfter / 2, 11 * time.Millisecond, false},
			{"a burst after a calm period", calmAfter, 100 * time.Millisecond, true},
		} {
			time.Sleep(step.pause)
			if got := g.Admits(step.wait); got != step.want {
				t.Errorf("%s: Admits(%v) = %v, want %v", step.what, step.wait, got, step.want)
			}
		}
	})
}

func TestTurns_RefusesWorkOnlyWhileTheQueueIsLongAndSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := NewTurns()
		const each = 10 * time.Millisecond
		var work sync.WaitGroup
		began := time.Now()
		for range 100 * cap(turns.running) {
			work.Go(func() {
				end := turns.Take(LongTurn)
				defer end()
				time.Sleep(each)
			})
		}
		time.Sleep(turnBurstWait)
		if turns.Admits() {
			t.Error("new work was admitted although the wait in the queue is longer than the gate tolerates")
		}
		work.Wait()
		if took := time.Since(began); took != 100*each {
			t.Errorf("100 turns of %v per core took %v, want %v", each, took, 100*each)
		}
		if !turns.Admits() {
			t.Error("new work was refused although nothing waits")
		}
	})
}

func TestTurns_ABlockedGoroutineLosesItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := NewTurns()
		var blocked []func()
		for range cap(turns.running) {
			blocked = append(blocked, turns.Take(ShortTurn))
		}
		began := time.Now()
		end := turns.Take(LongTurn)
		defer end()
		if waited := time.Since(began); waited != ShortTurn {
			t.Errorf("the next turn began after %v, want %v", waited, ShortTurn)
		}
		synctest.Wait()
		for _, endLate := range blocked {
			endLate()
		}
		if running := len(turns.running); running != 1 {
			t.Errorf("%d turns are in progress after the blocked goroutines have returned, want 1", running)
		}
	})
}

func TestYielder_LetsOtherGoroutinesGoFirst(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const crowd = 1000
	y := NewYielder()
	var passed, passedFirst atomic.Int64
	var all sync.WaitGroup
	for range crowd {
		all.Go(func() {
			y.Yield()
			passed.Add(1)
		})
	}
	all.Go(func() {
		for range 10 { // Urgent work needs several steps, and waits for the processor before each.
			runtime.Gosched()
		}
		passedFirst.Store(passed.Load())
	})
	all.Wait()
	if got := passedFirst.Load(); got > crowd/2 {
		t.Errorf("%d of %d yielding goroutines went before the urgent goroutine", got, crowd)
	}
}

func TestTurns_CountsAdmittedWorkThatHasNotArrivedYet(t *testing.T) {
	turns := NewTurns()
	burst := int(turnBurstWait/minTurn) * cap(turns.running)
	admitted := 0
	for ; admitted < 3*burst && turns.Admits(); admitted++ {
		defer turns.Expect()()
	}
	if admitted < burst || admitted > 2*burst {
		t.Errorf("%d requests were admitted, want about %d", admitted, burst)
	}
}
