package torture_test

import (
	"bytes"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"leasehold/faults"
	"leasehold/lease"
	"leasehold/torture"
	"leasehold/torture/check"
	"leasehold/torture/history"
)

// Without a schedule, a property is violated only if no fault that the run may have had explains
// the history.
func TestRecheck_WithoutSchedule(t *testing.T) {
	fast := faults.Fault{Kind: faults.ClockRate, Percent: 125, DurationMillis: 10_000}
	fastClock := []history.Record{history.Fault{To: fast.Duration(), Kind: history.KindOf(fast), Detail: fast.String()}}
	nodeStops := []history.Record{history.Fault{Kind: "failed", Nodes: []string{"n1"}}}
	end := []history.Record{history.End{At: time.Minute}}
	for _, tc := range []struct {
		name     string
		records  []history.Record
		property string
		want     check.Status
	}{
		{"complete, early expiry", slices.Concat(expiryAfter(9*time.Second), end), "P8", check.Violated},
		{"complete, recorded clock explains expiry", slices.Concat(expiryAfter(8*time.Second), fastClock, end), "P8", check.OK},
		{"complete, too early for recorded clock", slices.Concat(expiryAfter(7*time.Second), fastClock, end), "P8", check.Violated},
		{"complete, node stops", slices.Concat(nodeStops, end), "P19", check.Violated},
		{"complete, outage", slices.Concat(outage(), end), "P20", check.Violated},
		{"killed, fastest clock explains expiry", expiryAfter(5 * time.Second), "P8", check.OK},
		{"killed, too early for any clock", expiryAfter(4 * time.Second), "P8", check.Violated},
		{"killed, node stops", nodeStops, "P19", check.NotChecked},
		{"killed, outage", outage(), "P20", check.NotChecked},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var file bytes.Buffer
			recorder := history.NewRecorder(&file)
			for _, r := range tc.records {
				recorder.Add(r)
			}
			path := filepath.Join(t.TempDir(), "history.jsonl")
			write(t, path, file.Bytes())
			o, err := torture.Recheck(path, false)
			if err != nil {
				t.Fatal(err)
			}
			if got := o.Report.Of(tc.property); got.Status != tc.want {
				t.Errorf("%s is %q, want %q: %+v", tc.property, got.Status, tc.want, got.Violations)
			}
		})
	}
}

// expiryAfter returns the records of a grant that has a TTL of 10 s and expires after d.
func expiryAfter(d time.Duration) []history.Record {
	return []history.Record{
		history.Entry{Index: 1, Term: 1, Kind: "acquire", Command: lease.Acquire{Name: "a", Holder: "h", RequestID: "r", TTL: 10 * time.Second}},
		history.Entry{Index: 2, Term: 1, Kind: "expire", Command: lease.Expire{Name: "a", Token: 1, Renewal: 1, Term: 1}},
		history.Sample{At: d, Node: "n1", Term: 1, Applied: 2},
	}
}

// outage returns the records of half a minute in which every request fails.
func outage() []history.Record {
	records := []history.Record{history.Sample{Node: "n1"}}
	for i := range 30 {
		at := time.Duration(i) * time.Second
		records = append(records, history.Operation{Kind: history.Acquire, Name: "a", Call: at, Return: at, Outcome: history.Nothing})
	}
	return records
}
