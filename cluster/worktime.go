package cluster

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// workTimers measure the two steps of a commit that depend on this node alone. Nodes compare
// these times to decide whether a slow leader should give way (health/stall.go).
type workTimers struct{ store, apply stopwatch }

// total returns the time that this node has spent in both steps since it started.
func (w *workTimers) total() time.Duration { return w.store.sum() + w.apply.sum() }

// recent returns how long both steps take at present.
func (w *workTimers) recent() time.Duration { return w.store.recent() + w.apply.recent() }

// commitMeasurement measures the commit of one batch, for the metrics and for the watchdog.
type commitMeasurement struct {
	node          *Node
	began         time.Time
	workBefore    time.Duration
	flushesBefore int
}

func (pr *proposer) measureCommit() commitMeasurement {
	work := &pr.node.work
	return commitMeasurement{node: pr.node, began: time.Now(), workBefore: work.total(), flushesBefore: work.store.count()}
}

func (m commitMeasurement) proposalEnded(p *proposal) {
	if p.future != nil && p.err == nil {
		m.node.cfg.Meter.Proposed(m.began.Sub(p.queued), time.Since(m.began))
	}
}

func (m commitMeasurement) batchEnded(batch []*proposal) {
	work := &m.node.work
	m.node.proposer.late.Note(batch[0].queued, work.total()-m.workBefore, work.store.count()-m.flushesBefore)
}

// stopwatch measures a step that runs on one goroutine at a time.
type stopwatch struct {
	mu            sync.Mutex // guards the fields below
	began         time.Time  // zero unless the step is running
	latest, total time.Duration
	runs          int
}

func (s *stopwatch) start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.began = time.Now()
}

func (s *stopwatch) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.latest, s.began = time.Since(s.began), time.Time{}
	s.total += s.latest
	s.runs++
}

func (s *stopwatch) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.runs
}

func (s *stopwatch) sum() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.total
}

// recent returns the duration of the latest run, or of the run in progress if that is longer.
func (s *stopwatch) recent() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.began.IsZero() {
		return s.latest
	}
	return max(s.latest, time.Since(s.began))
}

// timedLog measures how long it takes to store entries.
type timedLog struct {
	raft.LogStore
	watch *stopwatch
}

func (l timedLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

func (l timedLog) StoreLogs(entries []*raft.Log) error {
	l.watch.start()
	defer l.watch.stop()
	return l.LogStore.StoreLogs(entries)
}
