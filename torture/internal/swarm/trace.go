package swarm

import (
	"fmt"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"

	"leasehold/torture/internal/oracle"
)

// trace is the record of a run, for people.
type trace struct {
	verbose bool

	mu    sync.Mutex // guards lines
	lines []string
}

func (w *world) logf(format string, args ...any) {
	if w.ctx.Err() != nil {
		return
	}
	line := fmt.Sprintf("%9.4f  ", w.now().Seconds()) + fmt.Sprintf(format, args...)
	w.trace.mu.Lock()
	defer w.trace.mu.Unlock()
	w.trace.lines = append(w.trace.lines, line)
}

func (w *world) verbosef(format string, args ...any) {
	if w.trace.verbose {
		w.logf("    "+format, args...)
	}
}

// logViolation adds a violation to the trace, with the state of the nodes shortly after it.
func (w *world) logViolation(v oracle.Violation, running []*process) {
	w.logf("VIOLATION %v", v)
	for _, p := range running {
		s := p.node.Status()
		w.logf("  %s@%s %s, term %d, last %d, commit %d, applied %d, snapshot %d, members %v %s",
			s.ID, s.Address, s.Role, s.Term, s.LastIndex, s.CommitIndex, s.AppliedIndex, s.SnapshotIndex, p.oracle.State().Servers, s.Waiting)
	}
}

// logger returns the logger of a process, which writes to a verbose trace.
func (w *world) logger(p *process) hclog.Logger {
	if !w.trace.verbose {
		return hclog.NewNullLogger()
	}
	return hclog.New(&hclog.LoggerOptions{Name: p.machine.id + "@" + p.address, Level: hclog.Info, DisableTime: true, Output: logWriter{w}})
}

type logWriter struct{ w *world }

func (l logWriter) Write(line []byte) (int, error) {
	l.w.verbosef("%.300s", strings.TrimSpace(string(line)))
	return len(line), nil
}
