package cli

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"time"
)

// A write blocks while a pipe is full, or while Ctrl-S has stopped a terminal. This file keeps such
// a reader from blocking a node, exec or elect.

const (
	// logLines is the number of lines that are buffered for a slow reader. Further lines are dropped.
	logLines = 1000
	// stallTimeout is how long a message may take before its reader counts as stalled.
	stallTimeout = 750 * time.Millisecond
	// exitTimeout is how long a process that is being stopped waits for its remaining output.
	exitTimeout = time.Second
)

// logQueue writes lines from a separate goroutine, so that the caller never waits for the reader.
// Write errors are ignored, so the program also keeps running if the reader exits. The caller
// serializes calls to Write.
type logQueue struct {
	lines   chan queuedLine
	latest  chan struct{} // the written channel of the line that was queued last
	missing int           // lines dropped since the last notice
	ending  chan struct{}
	ended   chan struct{}
}

type queuedLine struct {
	text    []byte
	written chan struct{} // closed when the write has returned
}

func newLogQueue(to io.Writer) *logQueue {
	q := &logQueue{lines: make(chan queuedLine, logLines), ending: make(chan struct{}), ended: make(chan struct{})}
	go func() {
		defer close(q.ended)
		for {
			select {
			case line := <-q.lines:
				_, _ = to.Write(line.text)
				close(line.written)
			case <-q.ending:
				if len(q.lines) == 0 {
					return
				}
			}
		}
	}()
	return q
}

// Write buffers or drops a line. It never blocks.
func (q *logQueue) Write(line []byte) (int, error) {
	if q.missing > 0 && q.offer(fmt.Appendf(nil, "%d log lines were dropped here, because the log was not read fast enough\n", q.missing)) {
		q.missing = 0
	}
	if !q.offer(bytes.Clone(line)) {
		q.missing++
	}
	return len(line), nil
}

func (q *logQueue) offer(text []byte) bool {
	written := make(chan struct{})
	select {
	case q.lines <- queuedLine{text, written}:
		q.latest = written
		return true
	default:
		return false
	}
}

// isBehind reports whether a queued line has not been written yet.
func (q *logQueue) isBehind() bool {
	select {
	case <-q.latest:
		return false
	default:
		return q.latest != nil
	}
}

// close waits up to exitTimeout for the buffered lines to be written. Later lines are dropped.
func (q *logQueue) close() {
	close(q.ending)
	waitAtMost(exitTimeout, q.ended)
}

// drain is like close, but its timeout begins only when ctx has ended.
func (q *logQueue) drain(ctx context.Context) {
	close(q.ending)
	awaitOutput(ctx, q.ended)
}

// messageQueue is the standard error of exec and elect. If a message could block them, they would
// renew a lease under which nothing runs. But their command writes to the same stream, and a
// message must keep its position in that output. Write therefore depends on the reader's state:
//
//	the reader   earlier messages      Write
//	reads        are all written       waits for its message, but at most for stallTimeout
//	has stalled  are not all written   returns immediately
//
// A stall thus causes one delay, however many messages follow. It ends when the reader has caught up.
type messageQueue struct{ *logQueue }

func (q messageQueue) Write(message []byte) (int, error) {
	stalled := q.isBehind()
	n, err := q.logQueue.Write(message)
	if !stalled {
		waitAtMost(stallTimeout, q.latest)
	}
	return n, err
}

// awaitOutput waits until written is closed. After ctx has ended, it waits at most for exitTimeout.
func awaitOutput(ctx context.Context, written <-chan struct{}) {
	select {
	case <-written:
	case <-ctx.Done():
		waitAtMost(exitTimeout, written)
	}
}

func waitAtMost(timeout time.Duration, done <-chan struct{}) {
	select {
	case <-done:
	case <-time.After(timeout):
	}
}
