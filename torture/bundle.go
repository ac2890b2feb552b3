package torture

import (
	"encoding/json"
	"io"
	"os"
	"path/filepath"

	"leasehold/internal/replace"
	"leasehold/torture/check"
)

// These are the files in the directory of a run. The output of each node is in ID.log.
const (
	historyFile  = "history.jsonl"
	scheduleFile = "schedule.jsonl"
	verdictFile  = "verdict.json"
	reportFile   = "report.html"
)

// Verdict is the content of verdict.json.
type Verdict struct {
	check.Report
	Config   ConfigJSON `json:"config"`
	Skipped  []string   `json:"skipped_faults,omitempty"`
	Notes    []string   `json:"notes,omitempty"`
	LateCPU  int64      `json:"machine_late_ms"`
	LateDisk int64      `json:"disk_late_ms"`
}

// ConfigJSON is the part of a [Config] that affects the course and the verdict of a run.
type ConfigJSON struct {
	Seed       uint64 `json:"seed"`
	Nodes      int    `json:"nodes"`
	DurationMs int64  `json:"duration_ms"`
	Faults     string `json:"faults,omitempty"`
	BlackBox   bool   `json:"black_box,omitempty"`
}

// write saves the schedule, the verdict and the reports in the directory of the run.
func (o *Outcome) write() error {
	in := func(name string) string { return filepath.Join(o.Config.Out, name) }
	err := create(in(scheduleFile), o.Applied.Write)
	if err != nil {
		return err
	}
	if err := create(in(verdictFile), o.writeVerdict); err != nil {
		return err
	}
	if err := o.draw(); err != nil {
		return err
	}
	return create(in(reportFile), o.WriteReport)
}

func (o *Outcome) writeVerdict(w io.Writer) error {
	c := o.Config
	v := Verdict{
		Report: o.Report, Skipped: o.Skipped, Notes: o.Notes, LateCPU: o.LateCPU.Milliseconds(), LateDisk: o.LateDisk.Milliseconds(),
		Config: ConfigJSON{Seed: c.Seed, Nodes: c.Nodes, DurationMs: c.Duration.Milliseconds(), Faults: c.Faults, BlackBox: c.BlackBox},
	}
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// create writes a file atomically, so that the file appears only when it is complete.
func create(path string, write func(io.Writer) error) error {
	return replace.File(path, 0o644, func(f *os.File) error { return write(f) })
}
