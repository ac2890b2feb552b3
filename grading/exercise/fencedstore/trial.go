package fencedstore

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"runtime"
	"strings"
	"time"

	"leasehold/grading/exercise"
	"leasehold/internal/machine"
	"leasehold/internal/process"
)

// patience is how long the store may take to start, or to respond to a request.
const patience = 15 * time.Second

// trial is one run of a stage against a new store. As in package testing, the stage runs on a
// goroutine of its own, which fail and stop end. Only that goroutine uses the trial.
type trial struct {
	ctx          context.Context
	job          *exercise.Job
	address, dir string
	store        *process.Process
	story        []string
	files        int  // number of files that newFile has named
	crashed      bool // the store was killed in the middle of a write
	err          error
}

func stage(name, about string, run func(*trial)) exercise.Stage {
	return exercise.Stage{Name: name, About: about, Check: func(ctx context.Context, job *exercise.Job) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel() // ends the requests that are still in flight
		t := &trial{ctx: ctx, job: job}
		done := make(chan struct{})
		go func() {
			defer close(done)
			var err error
			if t.dir, err = os.MkdirTemp(job.Scratch, "store"); err != nil {
				t.stop(err)
			}
			t.start()
			run(t)
		}()
		<-done
		if t.store != nil {
			t.store.Kill()
		}
		return t.err
	}}
}

func (t *trial) stop(err error) {
	t.err = err
	runtime.Goexit()
}

// fail ends the trial because the store has broken a rule. See [exercise.Failure] for the two texts.
func (t *trial) fail(rule int, explanation, hint string) {
	proven := rule != ruleInterface // a store that cannot start or write breaks that rule
	if rule == ruleInterface && t.crashed {
		rule, hint = ruleDurable, hint+" "+halfWritten+" "+crashRemains
	}
	t.store.Kill() // this also waits until all its output has been read
	t.stop(&exercise.Failure{Story: t.story, Rule: rule, Explanation: explanation, Hint: strings.TrimSpace(hint), Output: t.store.Output(12), Proven: proven})
}

// timedOut is like fail, after a wait of the length patience. If the machine has stalled during the
// wait, the trial is inconclusive instead.
func (t *trial) timedOut(wait machine.Period, explanation, hint string) {
	if stall := wait.Stalled(patience); stall != "" {
		t.stop(exercise.Inconclusive("the store did not respond in time, but " + stall))
	}
	t.fail(ruleInterface, explanation, hint)
}

func (t *trial) note(format string, args ...any) {
	t.story = append(t.story, fmt.Sprintf(format, args...))
}

// forget begins a new story, because the earlier events cannot explain a later failure.
func (t *trial) forget() {
	if !t.job.Verbose {
		t.story = nil
	}
}

func (t *trial) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-t.ctx.Done():
		t.stop(context.Cause(t.ctx))
	}
}

// start starts the store and waits until it listens. Each start uses a new port, so that the store
// does not depend on SO_REUSEADDR.
func (t *trial) start() {
	var err error
	if t.address, err = process.FreeAddress(); err != nil {
		t.stop(err)
	}
	cmd := t.job.Cmd(t.address, t.dir)
	cmd.Env = append(cmd.Env, "PAUSE_FILE="+t.pauseFile())
	store, err := process.Start(cmd)
	if err != nil {
		t.stop(fmt.Errorf("start the store: %w", err))
	}
	t.store = store
	wait := t.job.Machine.Begin()
	for begun := time.Now(); ; t.sleep(5 * time.Millisecond) {
		if conn, err := net.DialTimeout("tcp", t.address, time.Second); err == nil {
			conn.Close()
			return
		}
		if t.store.Exited() {
			t.fail(ruleInterface, fmt.Sprintf("The store ended (%v) before it listened on its address.", t.store.State()), "")
		}
		// On a busy machine, an interpreter can start so slowly that only the limit of the stage applies.
		if time.Since(begun) > patience && wait.Busy(patience) == "" {
			t.timedOut(wait, fmt.Sprintf("The store did not listen on %s, its first argument, within %v.", t.address, patience), "")
		}
	}
}

func (t *trial) restart(line string) {
	t.note("%s", line)
	t.store.Kill()
	t.start()
}

// await returns the response to a call. what describes the request in the story of a failure.
func (t *trial) await(c *call, what string) response {
	wait := t.job.Machine.Begin()
	select {
	case <-c.done:
	case <-time.After(patience):
		t.note("%s → no response", what)
		t.timedOut(wait, fmt.Sprintf("The store did not respond within %v.", patience),
			"Check that it releases its lock on every path, including the path that rejects a write, and that it does not take the same lock twice.")
	}
	if c.err != nil {
		t.sleep(200 * time.Millisecond) // the store may still be printing why it failed
		t.note("%s → no valid response (%v)", what, c.err)
		if t.store.Exited() {
			t.fail(ruleInterface, fmt.Sprintf("The store ended (%v) while it handled the request.", t.store.State()), "")
		}
		t.fail(ruleInterface, "The store closed the connection without a valid HTTP response, probably because of a panic or an exception in your code.", "")
	}
	return c.response
}

// awaitWrite returns the response to a write, which is either an acceptance or a rejection.
func (t *trial) awaitWrite(c *call, w write) response {
	r := t.await(c, w.String())
	if !r.accepted() && r.status != http.StatusPreconditionFailed {
		t.note("%s → %s", w, r)
		hint := ""
		if r.status == http.StatusNotFound {
			hint = "If you load the file first, remember that it does not exist before the first write."
		}
		t.fail(ruleInterface, "The store must respond to a valid write with 204 or 412.", hint)
	}
	return r
}

func (t *trial) write(w write) response {
	r := t.awaitWrite(t.send(w.request()), w)
	t.note("%s → %s", w, r)
	return r
}

func (t *trial) read(file string) response {
	get := read{file}
	r := t.await(t.send(get.request()), get.String())
	t.note("%s → %s", get, r)
	return r
}

const (
	wronglyRejected = "The store rejected the last write, but must accept it."
	wronglyAccepted = "The store accepted the last write, but must reject it."
)

func (t *trial) mustAccept(w write, hint string) {
	if !t.write(w).accepted() {
		t.fail(ruleAccept, wronglyRejected, hint)
	}
}

func (t *trial) mustReject(w write, rule int, hint string) {
	if t.write(w).accepted() {
		t.fail(rule, wronglyAccepted, hint)
	}
}

func (t *trial) mustRead(file, want string, rule int, hint string) {
	if r := t.read(file); r.status != http.StatusOK || r.body != want {
		t.fail(rule, fmt.Sprintf("The last read must return %s.", quote(want)), hint)
	}
}

// finishWrite waits for a write whose outcome no concurrent request can change, and records it.
func (t *trial) finishWrite(c *call, f *file, w write) {
	r := t.awaitWrite(c, w)
	t.note("%s's write of %s with token %d finishes → %s", w.holder, quote(w.value), w.token, r)
	const hint = "The outcome of a write must depend only on the tokens of its file, even if the disk is slow or another request is in progress."
	switch stale := w.token < f.highest; {
	case stale && r.accepted():
		t.fail(ruleReject, wronglyAccepted, hint)
	case !stale && !r.accepted():
		t.fail(ruleAccept, wronglyRejected, hint)
	}
	f.record(w)
}
