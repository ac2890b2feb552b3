package main

import (
	"fmt"
	"slices"
	"strings"

	"golang.org/x/text/language"
	"golang.org/x/text/message"
)

// results holds the measurements of all rounds for each table cell.
type results map[cell][]measurement

type measurement struct {
	value float64 // a rate per second, or a gap in milliseconds
	cost  float64 // processor time of all nodes per operation, in µs; 0 if it was not measured
}

type cell struct {
	row     string
	clients int
	peer    string
}

// missing is the table's placeholder for a figure that was not measured.
const missing = "–"

// english formats numbers with thousands separators, as in 1,234.
var english = message.NewPrinter(language.English)

// tables returns the Markdown tables of the rates and of the gaps. It omits a table if none of its
// workloads was requested.
func (c comparison) tables(found results) string {
	var tables []string
	if len(c.works) > 0 {
		t := newTable(c.peers, false)
		text := t.header("work", "clients")
		for _, w := range c.works {
			for _, clients := range w.clients {
				text += t.row(found, w.counts, clients)
			}
		}
		tables = append(tables, text)
	}
	if len(c.faults) > 0 {
		t := newTable(c.peers, true)
		text := t.header("gap in ms: median (range; trials)", "busy clients")
		for _, f := range c.faults {
			for _, busy := range c.busy {
				text += t.row(found, f.label, busy)
			}
		}
		tables = append(tables, text)
	}
	return strings.Join(tables, "\n")
}

// A table has a column for each peer, and one for each ratio. A ratio above 1 means that leasehold
// is better.
type table struct {
	peers  []string
	ratios []ratio
	gaps   bool // the figures are gaps, so lower is better
}

// A ratio compares leasehold with the best of some peers.
type ratio struct {
	name  string
	peers []string
}

func newTable(peers []peer, gaps bool) table {
	t := table{gaps: gaps}
	var others []string
	for _, p := range peers {
		t.peers = append(t.peers, p.String())
		if _, ours := p.(leasehold); !ours {
			others = append(others, p.String())
		}
	}
	if !slices.Contains(t.peers, currentName) {
		return t
	}
	if len(others) > 0 {
		t.ratios = append(t.ratios, ratio{"best other", others})
	}
	if slices.Contains(t.peers, baselineName) {
		t.ratios = append(t.ratios, ratio{baselineName, []string{baselineName}})
	}
	return t
}

func (t table) header(first ...string) string {
	titles := slices.Concat(first, t.peers)
	for _, r := range t.ratios {
		if t.gaps {
			titles = append(titles, r.name+" / "+currentName)
		} else {
			titles = append(titles, currentName+" / "+r.name)
		}
	}
	return line(titles) + "|" + strings.Repeat("---|", len(titles)) + "\n"
}

func (t table) row(found results, label string, clients int) string {
	cells := []string{label, fmt.Sprint(clients)}
	medians := make(map[string]float64)
	for _, p := range t.peers {
		var values, costs []float64
		for _, m := range found[cell{label, clients, p}] {
			values = append(values, m.value)
			costs = append(costs, m.cost)
		}
		medians[p] = median(values)
		cells = append(cells, t.summary(values, median(costs)))
	}
	for _, r := range t.ratios {
		cells = append(cells, t.compare(medians, r.peers))
	}
	return line(cells)
}

func (t table) summary(values []float64, cost float64) string {
	switch {
	case median(values) == 0:
		return missing
	case t.gaps:
		return english.Sprintf("%.0f (%.0f–%.0f; %d)", median(values), slices.Min(values), slices.Max(values), len(values))
	case cost > 0:
		return english.Sprintf("%.0f (%.0f µs)", median(values), cost)
	}
	return english.Sprintf("%.0f", median(values))
}

// compare returns how many times better leasehold is than the best of the others that were measured.
func (t table) compare(medians map[string]float64, others []string) string {
	var factors []float64
	for _, other := range others {
		switch ours, theirs := medians[currentName], medians[other]; {
		case ours == 0 || theirs == 0:
		case t.gaps:
			factors = append(factors, theirs/ours)
		default:
			factors = append(factors, ours/theirs)
		}
	}
	if len(factors) == 0 {
		return missing
	}
	return english.Sprintf("%.2f", slices.Min(factors))
}

func line(cells []string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

// median returns the median of values, or 0 if there are none.
func median(values []float64) float64 {
	n := len(values)
	if n == 0 {
		return 0
	}
	values = slices.Sorted(slices.Values(values))
	return (values[(n-1)/2] + values[n/2]) / 2
}
