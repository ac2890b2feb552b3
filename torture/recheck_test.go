package torture_test

import (
	"bytes"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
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
	clock := func(percent int64) []history.Record {
		f := faults.Fault{Kind: faults.ClockRate, Percent: percent, DurationMillis: 10_000}
		return []history.Record{history.Fault{To: f.Duration(), Kind: history.KindOf(f), Detail: f.String()}}
	}
	fastClock, slowClock := clock(125), clock(50)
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
		{"complete, slow clock explains nothing", slices.Concat(expiryAfter(9*time.Second), slowClock, end), "P8", check.Violated},
		{"complete, node stops", slices.Concat(nodeStops, end), "P19", check.Violated},
		{"complete, outage", slices.Concat(outage(), end), "P20", check.Violated},
		{"killed, fastest clock explains expiry", expiryAfter(5 * time.Second), "P8", check.OK},
		{"killed, too early for any clock", expiryAfter(4 * time.Second), "P8", check.Violated},
		{"killed, node stops", nodeStops, "P19", check.NotChecked},
		{"killed, outage", outage(), "P20", check.NotChecked},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if got := recheckRecords(t, tc.records).Of(tc.property); got.Status != tc.want {
				t.Errorf("%s is %q, want %q: %+v", tc.property, got.Status, tc.want, got.Violations)
			}
		})
	}
}

func TestRecheck_KilledRun_NamesItsWiderMargin(t *testing.T) {
	missing := strings.Join(recheckRecords(t, nil).Missing, "\n")
	if want := "allow an expiry after half of the TTL"; !strings.Contains(missing, want) {
		t.Errorf("the report lists %q as missing, want %q", missing, want)
	}
}

func TestRecheck_KilledRun_NamesFailedNodes(t *testing.T) {
	report := recheckRecords(t, []history.Record{history.Fault{From: time.Second, Kind: "failed", Nodes: []string{"n1"}, Detail: "panic"}})
	if want := "it was not checked whether a disk fault made n1 fail at 1s: panic"; !slices.Contains(report.Missing, want) {
		t.Errorf("the report lists %q as missing, want %q among them", report.Missing, want)
	}
}

// Each history has a log entry whose call is missing. That call may have been in flight when the
// run was killed, so only a complete history proves a violation.
func TestRecheck_CallInFlight(t *testing.T) {
	entry := func(index uint64, name string) history.Entry {
		return history.Entry{Index: index, Term: 1, Kind: "acquire", Command: lease.Acquire{Name: name, Holder: "h", RequestID: "r", TTL: time.Minute}}
	}
	call := func(kind history.Kind, name string, at time.Duration, answer history.Answer) history.Operation {
		return history.Operation{
			Kind: kind, Name: name, Holder: "h", RequestID: "r", TTL: time.Minute,
			Call: at, Return: at + 1, Outcome: history.OK, Answer: answer,
		}
	}
	firstAttemptMissing := []history.Record{
		entry(1, "a"), entry(2, "b"), entry(3, "a"),
		call(history.Acquire, "b", 10, history.Answer{Token: 2, Generation: 2, Index: 2}),
		call(history.Acquire, "a", 20, history.Answer{Token: 1, Generation: 1, Index: 3, Replayed: true}),
	}
	unknown := call(history.Acquire, "a", 10, history.Answer{})
	unknown.Outcome, unknown.Code = history.Unknown, history.ConnectionEnded
	retryMissing := []history.Record{
		entry(1, "a"), entry(2, "a"), unknown,
		call(history.Lookup, "a", 20, history.Answer{Token: 1, Index: 1, State: "granted"}),
	}
	for property, records := range map[string][]history.Record{"P4": firstAttemptMissing, "P18": retryMissing} {
		if got := recheckRecords(t, records); got.Verdict != check.IsInconclusive {
			t.Errorf("%s: the verdict on the killed run is %v, want inconclusive: %+v", property, got.Verdict, got.Of(property))
		}
		if got := recheckRecords(t, append(records, history.End{At: time.Minute})).Of(property); got.Status != check.Violated {
			t.Errorf("%s is %q in the complete history, want a violation", property, got.Status)
		}
	}
}

func TestWriteReportFile_KeepsThePermissions(t *testing.T) {
	path := filepath.Join(t.TempDir(), "private")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	o, err := torture.Recheck(path, false) // the file serves as an empty history first
	if err != nil {
		t.Fatal(err)
	}
	if err := o.WriteReportFile(path); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || runtime.GOOS != "windows" && info.Mode() != 0o600 {
		t.Errorf("the report is %v (error %v), want the permissions 600", info, err)
	}
}

// recheckRecords saves a history without the other files of a run, and checks it.
func recheckRecords(t *testing.T, records []history.Record) *check.Report {
	t.Helper()
	var file bytes.Buffer
	recorder := history.NewRecorder(&file)
	for _, r := range records {
		recorder.Add(r)
	}
	path := filepath.Join(t.TempDir(), "history.jsonl")
	write(t, path, file.Bytes())
	o, err := torture.Recheck(path, false)
	if err != nil {
		t.Fatal(err)
	}
	return &o.Report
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
