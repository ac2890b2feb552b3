package main

import (
	"errors"
	"flag"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"leasehold/examples/nodes"
)

// parallelRuns is the number of simulations that run concurrently. A simulation spends most of its time
// waiting.
const parallelRuns = 6

// simulateSeeds simulates one way of locking with the seeds 1 to seeds, and returns the results.
func simulateSeeds(t *testing.T, o options, way string, seeds int) []result {
	t.Helper()
	results := make([]result, seeds)
	// Stagger the starts, so that the workers of different simulations do not all tick at the same
	// time.
	begin := time.NewTicker(o.tick / parallelRuns)
	defer begin.Stop()
	semaphore := make(chan struct{}, parallelRuns)
	var all sync.WaitGroup
	for i := range seeds {
		semaphore <- struct{}{}
		<-begin.C
		all.Go(func() {
			defer func() { <-semaphore }()
			o := o
			o.seed = uint64(i + 1)
			var err error
			if results[i], err = runOne(t.Context(), o, way, io.Discard); err != nil {
				t.Errorf("%s, seed %d: %v", way, o.seed, err)
			}
		})
	}
	all.Wait()
	return results
}

// slowOptions returns the default options at a third of the speed, so that a busy machine causes few
// additional lease losses.
func slowOptions(t *testing.T) options {
	t.Helper()
	o, err := parse(nil, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	o.ttl, o.tick, o.answer = 3*o.ttl, 3*o.tick, 3*o.answer
	o.limit = 5 * time.Minute
	return o
}

func sum(results []result, value func(result) int) (n int) {
	for _, r := range results {
		n += value(r)
	}
	return n
}

// Under pauses of the workers, the Redis lock lets batches be booked twice. With leasehold, every batch
// is booked exactly once, even if workers also crash.
func TestWays_OnlyLeaseholdBooksEachBatchOnce(t *testing.T) {
	cluster, err := nodes.Start(3)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cluster.Close(); err != nil {
			t.Error(err)
		}
	})
	seeds := 50
	if testing.Short() {
		seeds = 10
	}
	o := slowOptions(t)
	o.server = strings.Join(cluster.Servers(), ",")
	short := o
	short.workers, short.batches = 5, 12
	crashing := short
	crashing.crashes = true

	t.Run("redis", func(t *testing.T) { t.Parallel(); checkRedisDoubleBooks(t, simulateSeeds(t, o, "redis", 8)) })
	t.Run("leasehold", func(t *testing.T) {
		t.Parallel()
		checkPausesAreTolerated(t, simulateSeeds(t, short, "leasehold", seeds))
	})
	t.Run("leasehold, crashes", func(t *testing.T) { checkCrashesAreTolerated(t, simulateSeeds(t, crashing, "leasehold", 12)) })
}

// checkRedisDoubleBooks checks that every seed books some batch twice, and that at least one seed makes
// a worker delete another worker's lock. Which seeds do that depends on real time.
func checkRedisDoubleBooks(t *testing.T, results []result) {
	foreign := 0
	for i, r := range results {
		if r.doubled == 0 || r.lost == 0 {
			t.Errorf("seed %d: %d batches doubled after %d locks were lost, want both: %+v", i+1, r.doubled, r.lost, r)
		}
		if r.foreignDels > 0 {
			foreign++
		}
	}
	t.Logf("%d batches doubled, %d DELs of another's lock, with %d of %d seeds",
		sum(results, func(r result) int { return r.doubled }), sum(results, func(r result) int { return r.foreignDels }), foreign, len(results))
	if foreign == 0 {
		t.Error("no worker deleted another worker's lock, want at least one")
	}
}

// checkPausesAreTolerated checks that every batch is booked and marked exactly once. It also checks
// that the pauses had an effect: leases were lost, batches were pushed again, and stale writes were
// refused.
func checkPausesAreTolerated(t *testing.T, results []result) {
	checkExactlyOnce(t, results)
	lost := sum(results, func(r result) int { return r.lost })
	repeated := sum(results, func(r result) int { return r.repeated })
	refused := sum(results, func(r result) int { return r.staleRefused })
	t.Logf("%d leases lost, %d batches pushed again, %d stale writes refused", lost, repeated, refused)
	if lost < len(results) || repeated == 0 || refused == 0 {
		t.Error("inconclusive: the pauses caused too few lost leases, repeated pushes or refused writes")
	}
}

// checkCrashesAreTolerated checks that workers have crashed, and that every batch is still booked and
// marked exactly once.
func checkCrashesAreTolerated(t *testing.T, results []result) {
	checkExactlyOnce(t, results)
	crashed := sum(results, func(r result) int { return r.crashed })
	t.Logf("%d crashes", crashed)
	if crashed == 0 {
		t.Error("no worker has crashed")
	}
}

func checkExactlyOnce(t *testing.T, results []result) {
	t.Helper()
	for i, r := range results {
		if r.doubled != 0 || r.missed != 0 || r.twice != 0 || r.bookings != r.batches {
			t.Errorf("seed %d: %d batches doubled, %d missed, %d marked twice, want none: %+v", i+1, r.doubled, r.missed, r.twice, r)
		}
	}
}

func TestRun_PrintsEveryRowOfTheResultTable(t *testing.T) {
	o, err := parse([]string{"-batches", "3", "-pause-every", "0"}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := run(t.Context(), o, &out); err != nil {
		t.Fatal(err)
	}
	for _, row := range rows {
		if !strings.Contains(out.String(), "\n"+row.text) {
			t.Errorf("there is no %q in\n%s", row.text, &out)
		}
	}
}

// A pause depends only on the seed, the worker and the step. It lasts two to three TTLs, and occurs at
// the configured frequency.
func TestPauses_AreDeterminedByTheSeed(t *testing.T) {
	const steps = 1000
	p := pauses{seed: 7, every: 20, ttl: 200 * time.Millisecond}
	other := p
	other.seed = 8
	differ := false
	for worker := range 10 {
		first, hits := -1, 0
		for step := range steps {
			hit := p.of(worker, step)
			if again := p.of(worker, step); again != hit {
				t.Fatalf("worker %d, step %d: got %+v and then %+v, want the same pause", worker, step, hit, again)
			}
			differ = differ || other.of(worker, step) != hit
			if hit.place == nowhere {
				continue
			}
			if hits++; first < 0 {
				first = step
			}
			if hit.length < 2*p.ttl || hit.length >= 3*p.ttl || hit.crash {
				t.Errorf("worker %d, step %d: got %+v, want a pause of two to three TTLs without a crash", worker, step, hit)
			}
		}
		if first < 0 || first > 2 || hits != steps/p.every {
			t.Errorf("worker %d first pauses at step %d and has %d pauses, want step 0 to 2 and %d pauses", worker, first, hits, steps/p.every)
		}
	}
	if !differ {
		t.Error("another seed gives the same pauses")
	}
}

func TestParse_RejectsInvalidOptions(t *testing.T) {
	for _, args := range []string{"-way none", "-workers 0", "-batches 0", "-tick 0s", "-ttl 1ms", "-pause-every -1", "more", "-unknown"} {
		if _, err := parse(strings.Fields(args), io.Discard); err == nil || errors.Is(err, flag.ErrHelp) {
			t.Errorf("parse(%s) = %v, want an error", args, err)
		}
	}
}
