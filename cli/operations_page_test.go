package cli

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"leasehold/cluster"
	"leasehold/metrics"
)

const operationsPage = "../docs/operate/README.md"

func TestOperationsPage_GeneratedFlags(t *testing.T) {
	serve := documentedApp().Command("serve")
	checkGenerated(t, operationsPage, "the flags of serve", flagTable(serve.VisibleFlags(), serve.UsageText))
}

func TestOperationsPage_GeneratedMetrics(t *testing.T) {
	// Some metrics appear only after their first use.
	m := metrics.New()
	m.Took("acquire", time.Millisecond)
	m.Certificate(time.Now)
	m.Reloads("keys", func() uint64 { return 0 })
	text, err := m.Text(cluster.Gauges{}, 0)
	if err != nil {
		t.Fatal(err)
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	table := "| name | type | labels | meaning |\n|---|---|---|---|\n"
	for _, name := range slices.Sorted(maps.Keys(families)) {
		if !strings.HasPrefix(name, "leasehold_") {
			continue
		}
		f := families[name]
		var labels []string
		for _, l := range f.GetMetric()[0].GetLabel() {
			labels = append(labels, "`"+l.GetName()+"`")
		}
		table += tableRow("`"+name+"`", strings.ToLower(f.GetType().String()), cmp.Or(strings.Join(labels, ", "), "none"), helpAsSentence(f.GetHelp()))
	}
	checkGenerated(t, operationsPage, "the metrics", table)
}
