// Package demo runs the child processes of the cron-slots and leader-app demonstrations, and
// collects the events that they print. It is support code and does not use leasehold.
// Start reading at [Group].
package demo

import (
	"encoding/json"
	"fmt"
	"io"
	"sync"
	"time"

	"leasehold/examples/child"
)

// stopTimeout is how long a process may take to shut down before it is killed.
const stopTimeout = 10 * time.Second

// Config tells a [Group] how to create the events that the processes do not print themselves.
type Config[E any] struct {
	// Out receives the lines of [Group.Logf].
	Out io.Writer
	// Invalid returns the event for a line of output that cannot be decoded.
	Invalid func(name, problem string) E
	// Exited returns the event for a process that has exited.
	Exited func(name string) E
}

// Group is a set of named child processes, each of which prints one JSON event of type E per line.
//
// One goroutine owns the group: it calls the methods and receives from [Group.Events]. Only
// [Group.Emit] and [Group.Closed] may be called from other goroutines. A sender blocks until the
// owner receives its event or closes the group, so Close never waits for a blocked sender.
type Group[E any] struct {
	cfg       Config[E]
	started   time.Time
	processes map[string]*child.Child
	pids      []int

	events   chan E
	closed   chan struct{}
	watchers sync.WaitGroup // one goroutine per process, which reports its exit
}

// NewGroup returns a group without processes.
func NewGroup[E any](cfg Config[E]) *Group[E] {
	return &Group[E]{
		cfg: cfg, started: time.Now(), processes: map[string]*child.Child{},
		events: make(chan E), closed: make(chan struct{}),
	}
}

// Start runs the current program with args as the process called name. A name may be reused after
// its process has exited.
func (g *Group[E]) Start(name string, args ...string) error {
	process, err := child.Start(func(line []byte) {
		var e E
		if err := json.Unmarshal(line, &e); err != nil {
			e = g.cfg.Invalid(name, fmt.Sprintf("%q: %v", line, err))
		}
		g.Emit(e)
	}, args...)
	if err != nil {
		return err
	}
	g.processes[name] = process
	g.pids = append(g.pids, process.PID())
	g.watchers.Go(func() {
		<-process.Ended()
		g.Emit(g.cfg.Exited(name))
	})
	return nil
}

// Process returns the latest process that was started under name.
func (g *Group[E]) Process(name string) *child.Child { return g.processes[name] }

// PIDs returns the IDs of all processes that were started, including those that have exited.
func (g *Group[E]) PIDs() []int { return g.pids }

// Events returns the channel that delivers the events of all processes.
func (g *Group[E]) Events() <-chan E { return g.events }

// Closed returns a channel that is closed when [Group.Close] is called.
func (g *Group[E]) Closed() <-chan struct{} { return g.closed }

// Emit sends e to [Group.Events], or drops it if the group is closed.
func (g *Group[E]) Emit(e E) {
	select {
	case g.events <- e:
	case <-g.closed:
	}
}

// Logf prints a line, prefixed with the time since the group was created.
func (g *Group[E]) Logf(format string, args ...any) {
	fmt.Fprintf(g.cfg.Out, "%6.2f s  %s\n", time.Since(g.started).Seconds(), fmt.Sprintf(format, args...))
}

// Close stops all processes and waits for them to exit. It returns the error of the first process
// that did not shut down cleanly.
func (g *Group[E]) Close() error {
	close(g.closed)
	var all sync.WaitGroup
	errs := make(chan error, len(g.processes))
	for name, process := range g.processes {
		all.Go(func() {
			if err := process.Stop(stopTimeout); err != nil {
				errs <- fmt.Errorf("%s: %w", name, err)
			}
		})
	}
	all.Wait()
	g.watchers.Wait()
	close(errs)
	return <-errs
}
