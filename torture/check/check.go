package check

import (
	"fmt"
	"slices"
	"time"

	"leasehold/torture/history"
)

// Params are the bounds that a run has to keep.
type Params struct {
	// ClockMargin is by how much clocks may run apart: 0.02 is 2 %. Runs that change
	// the rate of a leader's clock need as much more.
	ClockMargin float64
	// Failover bounds how long a cluster with a quorum may be without a leader that
	// serves: 3 × heartbeat timeout + 1 s.
	Failover time.Duration
	// FailFast bounds how long a request may take that cannot be served.
	FailFast time.Duration
	// Slack is for what the bounds do not count: a busy machine, the way of an answer.
	Slack time.Duration
	// Starved: the machine let the cluster wait for so long that it may have lost its
	// leader without any fault. To be late is then no violation, but decides nothing.
	Starved bool
	// LinearizeTimeout bounds the search for a linear order, which may be
	// exponential. What was not decided by then is inconclusive.
	LinearizeTimeout time.Duration
	// Others: clients that the history does not know were at work as well.
	Others bool
	// Require names properties that must have been checked, or else the run is
	// inconclusive.
	Require []string
	// Need is what the run must have met with.
	Need Need
	// Missing is what is already known to be missing from the evidence, in sentences.
	Missing []string
	// LeaveOut names properties that are not to be checked.
	LeaveOut []string
}

// DefaultParams are those of a cluster with default timeouts, and need nothing.
func DefaultParams() Params {
	return Params{
		ClockMargin: 0.02, Failover: 2500 * time.Millisecond, FailFast: 2 * time.Second,
		Slack: 250 * time.Millisecond, LinearizeTimeout: 30 * time.Second,
	}
}

// Violation is one case in which a property did not hold.
type Violation struct {
	// What was violated, in one sentence.
	What string `json:"what"`
	// Operations and Entries that show it, few of them.
	Operations []history.Operation `json:"operations,omitempty"`
	Entries    []history.Entry     `json:"entries,omitempty"`
}

// Status of a property after a run.
type Status string

// The states of a property.
const (
	OK           Status = "ok"
	Violated     Status = "violated"
	Inconclusive Status = "inconclusive"
	// NotChecked: the history does not have what the property speaks of.
	NotChecked Status = "not checked"
)

// Result says whether one property holds.
type Result struct {
	Property
	Status Status `json:"status"`
	// Checked counts the cases that were looked at; Unit says of what.
	Checked int    `json:"checked"`
	Unit    string `json:"unit"`
	// Violations, at most maxViolations of them; Found is how many there were.
	Violations []Violation `json:"violations,omitempty"`
	Found      int         `json:"found,omitempty"`
	// Note says why a property was not checked, or what was left out.
	Note string `json:"note,omitempty"`
}

const maxViolations = 10

// Property is one of the promises, with its check.
type Property struct {
	ID       string `json:"id"` // "P1" …
	Name     string `json:"name"`
	Sentence string `json:"sentence"`

	// needsLog: without a log that can be replayed it is not checked.
	needsLog bool
	check    func(*run, *finding)
}

// Properties in the order of their ids.
func Properties() []Property { return slices.Clone(properties) }

var properties = []Property{
	{"P1", "same state", "Nodes that have applied the same entries have the same state.", false, checkSameState},
	{"P2", "one leader per term", "No term has two leaders.", false, checkLeaders},
	{"P3", "token is the index", "A token is the index of the log entry that made the grant, and identifies exactly one grant.", false, checkTokens},
	{"P4", "tokens in real time", "If one grant was acknowledged before another was requested, the first grant has the lower token.", false, checkTokenOrder},
	{"P5", "linearizable", "The calls on a lease are linearizable: each takes effect at one instant between its request and its response.", true, checkLinearLog},
	{"P5b", "linearizable without the log", "The calls on a lease are linearizable, checked using only the responses that clients received.", false, checkLinearAnswers},
	{"P6", "fenced registers", "A register rejects a write whose token is lower than a token it has accepted, and fenced updates are never lost.", false, checkRegisters},
	{"P7", "one holder", "At each index a lease has at most one live token.", true, ruleOf("P7")},
	{"P8", "never early", "A grant does not expire until a full TTL after its last renewal, and a lock delay is never shortened.", false, checkEarly},
	{"P9", "bounded expiry delay", "Once all faults have ended, a grant that is not renewed expires within its TTL plus one failover.", false, checkLate},
	{"P10", "ended grants stay ended", "The token of an ended grant has no effect, and a wait that has ended never results in a grant.", false, checkDead},
	{"P11", "safe to retry", "A request creates at most one grant, no matter how often it is sent.", false, checkRepeats},
	{"P12", "first come, first served", "Waiters receive the lease in the order in which they were queued, and no waiter is skipped.", true, ruleOf("P12")},
	{"P13", "snapshots are complete", "The state of every node equals the result of replaying the whole log, even if the node installed a snapshot.", true, checkReplayHashes},
	{"P14", "responses match the log", "Every response matches the result of its log entry and respects real-time order, and the log contains no request that no client sent.", true, checkAnswers},
	{"P15", "available or fails fast", "With a healthy quorum, a lease is granted promptly. Without a quorum, requests fail fast instead of hanging.", false, checkProbes},
	{"P16", "consistent stale reads", "A stale read is marked as stale, returns a state that really existed, and never goes backwards on one connection.", false, checkStaleReads},
	{"P17", "a renewal in time wins", "A renewal that reached the leader before the deadline is not overtaken by the expiry.", true, checkArrivals},
	{"P18", "lookups are final", "If a request had an unknown outcome and a later lookup shows that it was not applied, it is never applied.", true, checkLooks},
	{"P19", "nodes keep running", "A node with a healthy disk restarts after any crash and never stops by itself. A node that cannot start reports why.", false, checkProcesses},
	{"P20", "bounded disk outages", "While a majority of the nodes is running, faulty disks interrupt the service for at most the disk write timeout plus one failover.", false, checkDisks},
	{"P21", "the Go client is correct", "No grant expires while the Go client reports it as held, and the client's changes to a lease are never reverted.", true, checkClient},
	{"P22", "events are complete", "A watcher receives every matching event exactly once, in log order.", true, checkStreams},
}

// finding gathers what the check of one property sees.
type finding struct {
	checked    int
	unit       string
	violations []Violation
	found      int
	late       int // of them, so many are nothing worse than late
	note       string
	undecided  bool // the check could not be brought to its end
}

func (f *finding) violated(v Violation) {
	f.found++
	if len(f.violations) < maxViolations {
		f.violations = append(f.violations, v)
	}
}

func (f *finding) tooLate(v Violation) {
	f.late++
	f.violated(v)
}

// Check judges a history by all properties.
func Check(h *history.History, p Params) Report {
	r := newRun(h, p)
	report := Report{Run: h.Run, Evidence: gather(r)}
	for _, property := range properties {
		report.Results = append(report.Results, r.judge(property))
	}
	report.Missing = append(slices.Clone(p.Missing), p.Need.missing(report.Evidence)...)
	report.decide(p)
	return report
}

// judge checks one property.
func (r *run) judge(p Property) Result {
	res := Result{Property: p, Status: NotChecked}
	if slices.Contains(r.p.LeaveOut, p.ID) {
		res.Note = "disabled for this run"
		return res
	}
	if p.needsLog && r.replay == nil {
		res.Note = r.noReplay
		return res
	}
	var f finding
	p.check(r, &f)
	res.Checked, res.Unit, res.Violations, res.Found, res.Note = f.checked, f.unit, f.violations, f.found, f.note
	switch {
	case f.found > 0 && f.found == f.late && r.p.Starved:
		res.Status, res.Note = Inconclusive, "the machine was too busy for a reliable result"
	case f.found > 0:
		res.Status = Violated
	case f.undecided:
		res.Status = Inconclusive
	case f.checked > 0:
		res.Status = OK
	case res.Note == "":
		res.Note = fmt.Sprintf("the history has no %s", f.unit)
	}
	return res
}

// run is a history with what several checks need to know of it.
type run struct {
	h *history.History
	p Params

	log      history.Log
	replay   *replay // nil if the log cannot be replayed
	noReplay string  // why not
	rules    map[string]*finding
	places   placement
	seen     *historyView // what the answers alone tell
	join     *join        // nil without a replay
}

func newRun(h *history.History, p Params) *run {
	r := &run{h: h, p: p, log: h.Merge(), seen: view(h)}
	r.places = newPlacement(h, r.log)
	r.replay, r.noReplay = newReplay(h, r.log)
	if r.replay != nil {
		r.join = newJoin(r)
		r.rules = applyRules(r.replay)
	}
	return r
}

// longest is a span of time on any clock that may run slower than ours. Some TTLs are as
// long as can be, and there has to be room to add to them.
func (p Params) longest(d time.Duration) time.Duration {
	return time.Duration(min(float64(d)*(1+p.ClockMargin), float64(never/4)))
}

// shortest is a span of time on any clock that may run faster than ours.
func (p Params) shortest(d time.Duration) time.Duration {
	return time.Duration(float64(d) * (1 - p.ClockMargin))
}
