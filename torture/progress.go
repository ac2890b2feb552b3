package torture

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"leasehold/lease"
	"leasehold/torture/history"
	"leasehold/torture/work"
)

// progressInterval is the time between two status lines.
const progressInterval = 4 * time.Second

// progress prints status lines during a run.
type progress struct {
	run        *run
	to         io.Writer
	operations int             // number of operations counted so far
	entries    int             // number of log entries counted so far
	grants     map[uint64]bool // by token
	expiries   map[uint64]bool // by index
}

func newProgress(r *run) *progress {
	return &progress{run: r, to: r.cfg.Progress, grants: make(map[uint64]bool), expiries: make(map[uint64]bool)}
}

// report writes lines until ctx ends.
func (p *progress) report(ctx context.Context) {
	for work.Sleep(ctx, progressInterval) {
		fmt.Fprintln(p.to, p.line())
	}
}

// line counts the new records of the history and returns a status line.
func (p *progress) line() string {
	h := p.run.recorder.History()
	for ; p.operations < len(h.Operations); p.operations++ {
		if o := &h.Operations[p.operations]; o.Kind == history.Acquire && o.Outcome == history.OK {
			p.grants[o.Answer.Token] = true
		}
	}
	for ; p.entries < len(h.Entries); p.entries++ {
		e := &h.Entries[p.entries]
		if _, ok := e.Command.(lease.Expire); ok {
			p.expiries[e.Index] = true
		}
	}
	active := strings.Join(p.run.nemesis.Active(), ", ")
	if active == "" {
		active = "no fault"
	}
	return fmt.Sprintf("%4.0fs  %6d operations  %5d grants  %4d expiries  term %-3d  %s",
		p.run.log.Now().Seconds(), p.operations, len(p.grants), len(p.expiries), p.run.monitor.term(), active)
}
