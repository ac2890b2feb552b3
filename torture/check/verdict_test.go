package check_test

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"leasehold/torture/check"
	"leasehold/torture/history"
)

// needLog lists the properties that cannot be checked without a log.
var needLog = []string{"P5", "P7", "P12", "P13", "P14", "P17", "P18", "P21", "P22"}

// A history may have no log, for example if it comes from another system. The properties that need the
// log are then reported as not checked, rather than as ok.
func TestCheck_WithoutLog_IsNotChecked(t *testing.T) {
	for seed := range uint64(20) {
		h := simulate(seed)
		h.Entries = nil
		report := check.Check(h, check.DefaultParams())
		if report.Verdict != check.Holds {
			t.Fatalf("seed %d:\n%s", seed, text(report))
		}
		for _, res := range report.Results {
			if got, want := res.Status == check.NotChecked, slices.Contains(needLog, res.ID); got != want {
				t.Errorf("%s is %s, want \"not checked\" exactly for the properties that need a log", res.ID, res.Status)
			}
			if res.Status == check.NotChecked && res.Note != "the history has no log" {
				t.Errorf("%s is not checked, with the note %q, want the missing log as the reason", res.ID, res.Note)
			}
		}
	}
}

// A property that was required and could not be checked makes a run inconclusive.
func TestCheck_RequiredProperty_NotChecked_IsInconclusive(t *testing.T) {
	h := simulate(1)
	h.Entries = nil
	p := check.DefaultParams()
	p.Require = []string{"P14"}
	report := check.Check(h, p)
	if report.Verdict != check.IsInconclusive || !slices.Equal(report.Missing, []string{"P14 was not checked: the history has no log"}) {
		t.Errorf("the verdict is %v with the missing items %q, want inconclusive because P14 was not checked", report.Verdict, report.Missing)
	}
}

// Grants without tokens, and clients whose calls are not in the history, are not violations. P5b needs
// this information, so it is reported as not checked.
func TestCheck_IncompleteInformation_IsNotChecked(t *testing.T) {
	s := new(story)
	s.op(0, 10*ms, acquire("a", "x", 0, 0))
	s.op(20*ms, 30*ms, acquire("b", "y", 0, 0))
	report := check.Check(&s.h, check.DefaultParams())
	if res := report.Of("P5b"); report.Verdict != check.Holds || res.Status != check.NotChecked || res.Note != "there are grants without a token" {
		t.Errorf("grants without tokens: want the verdict holds and P5b not checked, got:\n%s", text(report))
	}
	h := simulate(1)
	h.Operations = slices.DeleteFunc(h.Operations, func(o history.Operation) bool { return o.Client == "c1" })
	p := check.DefaultParams()
	p.Others = true
	report = check.Check(h, p)
	if res := report.Of("P5b"); report.Verdict != check.Holds || res.Status != check.NotChecked {
		t.Errorf("unrecorded client: want the verdict holds and P5b not checked, got:\n%s", text(report))
	}
}

// A log with missing entries is not treated as complete.
func TestCheck_LogWithGap_IsNotChecked(t *testing.T) {
	h := simulate(1)
	h.Entries = slices.Delete(h.Entries, 20, 22)
	res := check.Check(h, check.DefaultParams())
	if got := res.Of("P14"); got.Status != check.NotChecked || got.Note != "entries before index 23 of the log were not read in time" {
		t.Errorf("with a gap in the log, P14 is %s (%q), want not checked because of the gap", got.Status, got.Note)
	}
	h = simulate(1)
	h.Entries = h.Entries[20:]
	res = check.Check(h, check.DefaultParams())
	if got := res.Of("P5"); got.Status != check.NotChecked || got.Note != "the log after index 0 was not read in time" {
		t.Errorf("without the beginning of the log, P5 is %s (%q), want not checked because of the missing entries", got.Status, got.Note)
	}
}

// A log whose first entries were compacted is replayed from a snapshot.
func TestCheck_LogFromSnapshot_Holds(t *testing.T) {
	seeds := uint64(60)
	if testing.Short() {
		seeds = 10
	}
	for seed := range seeds {
		w := &simulation{
			rng: rand.New(rand.NewPCG(seed, 7)), rec: history.NewRecorder(nil), term: 1, length: simLength,
			snapshotAt: 60,
		}
		h := w.run(6, 150)
		if w.start == nil {
			continue // entry 60 was a no-op, so no snapshot was taken
		}
		h.Start, h.Entries = w.start, h.Entries[40:]
		p := check.DefaultParams()
		p.Require = needLog
		if report := check.Check(h, p); report.Verdict != check.Holds {
			t.Fatalf("seed %d:\n%s", seed, text(report))
		}
		for i := range h.Samples {
			if m := h.Samples[i].Marks; m[0].Index > 60 {
				m[0].Hash++
			}
		}
		if report := check.Check(h, p); report.Of("P13").Status != check.Violated {
			t.Fatalf("seed %d: altered state hashes did not violate P13\n%s", seed, text(report))
		}
	}
}

// If the search for a linearization times out, the verdict is inconclusive, and the report says why.
func TestCheck_SearchTimeout_IsInconclusive(t *testing.T) {
	p := check.DefaultParams()
	p.LinearizeTimeout = time.Nanosecond
	report := check.Check(simulate(1), p)
	if report.Verdict != check.IsInconclusive || report.Of("P5").Status != check.Inconclusive || report.Of("P5b").Status != check.Inconclusive {
		t.Errorf("want the verdict, P5 and P5b to be inconclusive, got:\n%s", text(report))
	}
	if note := report.Of("P5").Note; note != "not decided within 1ns" {
		t.Errorf("the note of P5 is %q, want it to name the timeout", note)
	}
}

// If a run was cut short, some responses refer to entries that were never collected. That is not a
// violation, but it makes the verdict inconclusive.
func TestCheck_RunCutShort_IsInconclusive(t *testing.T) {
	h := simulate(1)
	h.Entries, h.End = h.Entries[:len(h.Entries)-30], nil
	report := check.Check(h, check.DefaultParams())
	if report.Verdict != check.IsInconclusive || report.Of("P14").Status != check.Inconclusive {
		t.Errorf("want the verdict and P14 to be inconclusive, got:\n%s", text(report))
	}
}

// A run with too little evidence of stress is inconclusive, and the report lists what is missing. A
// violation still takes precedence over missing evidence.
func TestCheck_TooLittleEvidence_IsInconclusive(t *testing.T) {
	h := simulate(1)
	p := check.DefaultParams()
	p.Need = check.Need{Expiries: 5, Terms: 1, Dropped: 1, Redirects: 1, ExpiriesPerMin: 60}
	report := check.Check(h, p)
	want := []string{"messages held back by link faults: 0, at least 1 required", "redirects: 0, at least 1 required"}
	if report.Verdict != check.IsInconclusive || !slices.Equal(report.Missing, want) {
		t.Errorf("the verdict is %v with the missing items %q, want inconclusive with %q", report.Verdict, report.Missing, want)
	}
	h.Operations[3].Redirects = 2
	if report := check.Check(h, p); report.Verdict != check.IsViolated || int(report.Verdict) != 1 {
		t.Errorf("with a violation, the verdict is %v, want violated (exit code 1)", report.Verdict)
	}
}

// On an overloaded machine, a late response makes the verdict inconclusive. Violations that do not
// depend on speed are still reported.
func TestCheck_StarvedMachine_ExcusesOnlyLateness(t *testing.T) {
	for _, c := range []struct {
		name    string
		outcome history.Outcome
		want    check.Verdict
	}{
		{"fails late", history.Nothing, check.IsInconclusive},
		{"is served without a quorum", history.OK, check.IsViolated},
	} {
		s := new(story)
		s.h.Faults = []history.Fault{{From: 0, To: 9 * time.Second, Kind: "kill", NoQuorum: true}}
		o := acquire("probe/1", "probe", 5, 0)
		o.Probe, o.Outcome = true, c.outcome
		s.op(time.Second, 4*time.Second, o)
		p := check.DefaultParams()
		if r := check.Check(&s.h, p); r.Verdict != check.IsViolated {
			t.Errorf("a probe that %s: %v, want it violated", c.name, r.Verdict)
		}
		p.Starved = true
		if r := check.Check(&s.h, p); r.Verdict != c.want {
			t.Errorf("a probe that %s, on a busy machine: %v, want %v", c.name, r.Verdict, c.want)
		}
	}
}

// BeliefOverlap is the time in which two clients believed that they held the same lease, summed over
// all leases. A belief that begins when another ends does not overlap it.
func TestEvidence_BeliefOverlap(t *testing.T) {
	s := time.Second
	h := &history.History{Beliefs: []history.Belief{
		{Client: "x", Name: "a", Token: 1, From: 0, To: 5 * s},
		{Client: "y", Name: "a", Token: 2, From: 4 * s, To: 8 * s},
		{Client: "z", Name: "a", Token: 3, From: 8 * s, To: 9 * s},
		{Client: "x", Name: "b", Token: 4, From: 0, To: 9 * s},
		{Client: "x", Name: "b", Token: 4, From: 0, To: 8 * s, Said: true}, // the same client and grant, so not an overlap
		{Client: "y", Name: "b", Token: 5, From: 1 * s, To: 2 * s},
	}}
	if got := check.Check(h, check.DefaultParams()).Evidence.BeliefOverlap; got != 2*s {
		t.Errorf("BeliefOverlap = %v, want 2s", got)
	}
}

// Updates that are lost between writers without a token are counted as evidence. They are not a
// violation, because only fenced writes are protected.
func TestEvidence_LostUpdates(t *testing.T) {
	s := new(story)
	for i, client := range []string{"x", "y"} {
		o := write("r", 0, "4")
		o.Client, o.Counter = client, true
		s.op(time.Duration(i)*10*ms, time.Duration(i)*10*ms+5*ms, o)
	}
	report := check.Check(&s.h, check.DefaultParams())
	if report.Verdict != check.Holds || report.Evidence.LostUpdates != 1 {
		t.Errorf("the verdict is %v with %d lost updates, want holds with 1", report.Verdict, report.Evidence.LostUpdates)
	}
}

// A report can be written as text and as JSON, and Visualize draws the history of a lease as HTML.
func TestReport_AsTextJSONAndHTML(t *testing.T) {
	h := simulate(1)
	h.Operations[3].Redirects = 2
	report := check.Check(h, check.DefaultParams())
	lines := strings.Split(text(report), "\n")
	if lines[0] != "verdict: violated" || !strings.Contains(text(report), "was redirected 2 times") {
		t.Errorf("want the text report to start with the verdict and describe the violation, got:\n%s", text(report))
	}
	data, err := json.Marshal(report)
	if err != nil || !bytes.Contains(data, []byte(`"verdict":"violated"`)) || !bytes.Contains(data, []byte(`"id":"P14"`)) {
		t.Errorf("Marshal returned %s, %v, want JSON with the verdict and P14", data, err)
	}
	var page bytes.Buffer
	if err := check.Visualize(h, check.DefaultParams(), "a", &page); err != nil || !strings.Contains(page.String(), "grants token") {
		t.Errorf("Visualize returned %v and wrote %d bytes, want a page that shows the grants", err, page.Len())
	}
}
