package swarm

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"sync"
	"testing"
	"time"

	"leasehold/torture/internal/oracle"
)

// The search runs its seeds in child processes, each on one processor. A bubble gains nothing from a
// second processor, and a node that panics or hangs then costs one seed instead of the search.

// workerEnv marks a child process. It reads seeds from its standard input, and writes results in JSON
// to its standard output.
const workerEnv = "LEASEHOLD_SWARM_WORKER"

type result struct {
	Seed uint64
	Outcome
}

// hangsAfter is the real time after which a run counts as hanging.
const hangsAfter = 2 * time.Minute

// runWatched runs a plan, and ends the process with the stacks of all goroutines if it hangs.
func runWatched(t *testing.T, p Plan, verbose bool) Outcome {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer debug.SetGCPercent(debug.SetGCPercent(800))
	watchdog := time.AfterFunc(hangsAfter, func() {
		debug.SetTraceback("all")
		panic("the run hangs")
	})
	defer watchdog.Stop()
	return Run(t, p, verbose)
}

func TestWorker(t *testing.T) {
	if os.Getenv(workerEnv) == "" {
		t.Skip("runs only as a child of TestSearch")
	}
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for r := (result{}); in.Decode(&r.Seed) == nil; {
		if r.Outcome = runWatched(t, planOf(r.Seed), false); len(r.Violations) == 0 {
			r.Trace = nil
		}
		if err := out.Encode(r); err != nil {
			t.Fatal(err)
		}
	}
}

// search yields the results of the seeds that next returns, in the order of their completion.
func search(t *testing.T, workers int, next func() (uint64, bool)) iter.Seq[result] {
	return func(yield func(result) bool) {
		todo, results, stop := make(chan uint64), make(chan result), make(chan struct{})
		var running sync.WaitGroup
		running.Go(func() {
			defer close(todo)
			for seed, ok := next(); ok; seed, ok = next() {
				select {
				case todo <- seed:
				case <-stop:
					return
				}
			}
		})
		for range max(workers, 1) {
			running.Go(func() {
				var w worker
				for seed := range todo {
					results <- w.run(seed)
				}
				if err := w.stop(); err != nil {
					t.Errorf("a worker has failed: %v\n%s", err, &w.stderr)
				}
			})
		}
		go func() {
			running.Wait()
			close(results)
		}()
		wanted := true
		for r := range results {
			if wanted && !yield(r) {
				wanted = false
				close(stop)
			}
		}
	}
}

// worker is a child process, which is started when it is needed.
type worker struct {
	cmd     *exec.Cmd
	seeds   io.WriteCloser
	results *json.Decoder
	stderr  bytes.Buffer
}

func (w *worker) run(seed uint64) (r result) {
	err := w.start()
	if err == nil {
		_, err = fmt.Fprintln(w.seeds, seed)
	}
	if err == nil {
		err = w.results.Decode(&r)
	}
	if err == nil {
		return r
	}
	crash := oracle.Violation{Oracle: Crash, Detail: fmt.Sprintf("the worker has ended (%v): %v", w.stop(), err)}
	return result{seed, Outcome{Violations: []oracle.Violation{crash}, Trace: []string{w.stderr.String()}}}
}

func (w *worker) start() error {
	if w.cmd != nil {
		return nil
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(self, "-test.run=^TestWorker$", "-test.timeout=0", fmt.Sprint("-crashes=", *crashes))
	w.stderr.Reset()
	cmd.Env, cmd.Stderr = append(os.Environ(), workerEnv+"=1", "GOMAXPROCS=1", "GOGC=800"), &w.stderr
	if w.seeds, err = cmd.StdinPipe(); err != nil {
		return err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	w.cmd, w.results = cmd, json.NewDecoder(stdout)
	return nil
}

func (w *worker) stop() error {
	if w.cmd == nil {
		return nil
	}
	cmd := w.cmd
	w.cmd = nil
	w.seeds.Close()
	return cmd.Wait()
}
