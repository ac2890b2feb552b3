package work

import (
	"sync/atomic"
	"time"

	"leasehold/torture/history"
)

// Log records the workers' operations and observations, and provides the clock that all workers
// share.
type Log struct {
	*history.Recorder
	begun   time.Time
	batches atomic.Uint64 // number of renew-many requests so far; used for batch IDs
	conns   atomic.Uint64 // number of connections opened so far
}

// NewLog returns a Log whose clock starts now.
func NewLog(to *history.Recorder) *Log { return &Log{Recorder: to, begun: time.Now()} }

// Now returns the time since the start of the run.
func (l *Log) Now() time.Duration { return time.Since(l.begun) }
