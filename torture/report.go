package torture

import (
	"cmp"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"leasehold/internal/picture"
	"leasehold/torture/check"
	"leasehold/torture/history"
	"leasehold/torture/sets"
)

//go:embed report.html.tmpl
var reportText string

var reportTemplate = template.Must(template.New("report").Funcs(template.FuncMap{
	"seconds": picture.Seconds, "describe": check.Describe, "entry": check.DescribeEntry, "millis": func(d time.Duration) string {
		return fmt.Sprintf("%.1f ms", float64(d.Microseconds())/1000)
	}, "remark": remark,
}).Parse(reportText))

// page is the data for the report's template.
type page struct {
	*Outcome
	Sentence   string // the verdict as a sentence
	About      string // description of the fault set
	Command    string
	Program    string      // name of the binary in Command
	Violations []violation // first violation of each property
	Overview   template.HTML
	Story      template.HTML
	StoryFrom  time.Duration
	StoryTo    time.Duration
	Phases     []*phase
	Measures   []check.Measure
	Faults     []history.Fault // faults of the cluster, with their actual times
	Pauses     int             // number of client pauses
	NodeLogs   []string
}

// violation is the first violation of a property, prepared for the report.
type violation struct {
	check.Violation
	Property check.Property
	Open     string // why the result is inconclusive, if it is
	At       time.Duration
	Faults   []string // faults of the cluster that overlap the operations
	Picture  template.HTML
	Drawn    []string // files that Porcupine drew
	More     int      // number of further violations of the property
	Others   []string // descriptions of the further violations
}

func (o *Outcome) showViolation(res check.Result) violation {
	v := violation{Violation: res.Violations[0], Property: res.Property, Picture: o.closeUp(res.Violations[0]), More: res.Found - 1}
	if res.Status != check.Violated {
		v.Open = res.Note
	}
	if res.ID == "P5" || res.ID == "P5b" {
		v.Drawn = o.drawn
	}
	v.At = 1 << 62 // violations without operations sort last
	if len(v.Operations) > 0 {
		var from time.Duration
		from, v.At = extent(v.Operations)
		for _, f := range o.History.Faults {
			if f.Client == "" && f.From <= v.At && f.To >= from {
				v.Faults = append(v.Faults, strings.Join(f.Nodes, ", ")+" "+f.Kind)
			}
		}
	}
	for _, other := range res.Violations[1:] {
		v.Others = append(v.Others, other.What)
	}
	if unlisted := res.Found - len(res.Violations); unlisted > 0 {
		v.Others = append(v.Others, fmt.Sprintf("%d more that are not listed", unlisted))
	}
	return v
}

// WriteReport writes the report as a self-contained HTML page.
func (o *Outcome) WriteReport(w io.Writer) error {
	p := &page{
		Outcome: o, Sentence: o.sentence(), Command: o.Report.Run.Command, Overview: o.overview(), Phases: phases(o.History),
		Measures: o.params.Need.Measures(o.Report.Evidence),
	}
	p.Program, _, _ = strings.Cut(p.Command, " torture ")
	p.Story, p.StoryFrom, p.StoryTo = o.story()
	if set, err := sets.Named(o.Config.Faults); err == nil && o.Config.Schedule == nil {
		p.About = set.About
	}
	for _, res := range o.Report.Results {
		if len(res.Violations) > 0 {
			p.Violations = append(p.Violations, o.showViolation(res))
		}
	}
	slices.SortStableFunc(p.Violations, func(a, b violation) int { return cmp.Compare(a.At, b.At) })
	for _, f := range o.History.Faults {
		if f.Client == "" {
			p.Faults = append(p.Faults, f)
		} else {
			p.Pauses++
		}
	}
	slices.SortStableFunc(p.Faults, func(a, b history.Fault) int { return int(a.From - b.From) })
	for _, id := range o.nodes() {
		p.NodeLogs = append(p.NodeLogs, id+".log")
	}
	return reportTemplate.Execute(w, p)
}

// remark describes what was checked for a property, and adds the result's note.
func remark(r check.Result) string {
	switch {
	case r.Note == "":
		return r.Unit
	case r.Checked == 0:
		return r.Note
	}
	return r.Unit + "; " + r.Note
}

// sentence states the verdict in one sentence.
func (o *Outcome) sentence() string {
	switch o.Report.Verdict {
	case check.Holds:
		return "All checked properties hold, and the faults had enough effect for the run to count."
	case check.IsViolated:
		var broken []string
		for _, res := range o.Report.Results {
			if res.Status == check.Violated {
				broken = append(broken, res.ID+", "+res.Name)
			}
		}
		return "These properties were violated: " + strings.Join(broken, "; ") + "."
	default:
		return "No violation was found, but the run does not prove that the properties hold."
	}
}

// draw saves Porcupine's visualization for the first few leases whose calls are not linearizable.
func (o *Outcome) draw() error {
	var names []string
	for _, id := range []string{"P5", "P5b"} {
		for _, v := range o.Report.Of(id).Violations {
			for _, op := range v.Operations {
				if op.Name != "" && !slices.Contains(names, op.Name) {
					names = append(names, op.Name)
				}
			}
		}
	}
	const most = 4
	for i, name := range names[:min(len(names), most)] {
		file := fmt.Sprintf("porcupine-%d.html", i+1)
		err := create(filepath.Join(o.Config.Out, file), func(w io.Writer) error { return check.Visualize(o.History, o.params, name, w) })
		if err != nil {
			return err
		}
		o.drawn = append(o.drawn, file)
	}
	return nil
}
