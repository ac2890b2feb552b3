package check

import (
	"fmt"
	"slices"
	"time"

	"leasehold/torture/history"
)

// Params holds the limits and requirements against which a run is checked.
type Params struct {
	// ClockMargin is the allowed difference between clock rates; 0.02 means 2%. A run that changes
	// the rate of a leader's clock must add that change to the margin.
	ClockMargin float64
	// Failover is the longest time for which a cluster with a quorum may lack a serving leader. It
	// depends on the timeouts of the nodes; see "Time bounds" in docs/use/guarantees.md.
	Failover time.Duration
	// FailFast is the longest time that a request may take to fail if it cannot be served.
	FailFast time.Duration
	// Slack is added to the time limits to allow for a busy machine and for network latency.
	Slack time.Duration
	// Starved reports that the machine stalled the cluster for so long that the cluster may have
	// lost its leader without an injected fault. A missed time limit is then inconclusive instead
	// of a violation.
	Starved bool
	// LinearizeTimeout limits the search for a linearization, which can take exponential time. A
	// search that times out is inconclusive.
	LinearizeTimeout time.Duration
	// Others reports that the cluster also had clients that the history does not record.
	Others bool
	// Require lists the IDs of the properties that must be checked. If one of them cannot be
	// checked, the run is inconclusive.
	Require []string
	// Need is the minimum evidence that the run must produce.
	Need Need
	// Missing lists the evidence that the caller already knows to be missing, one sentence per
	// item.
	Missing []string
	// LeaveOut lists the IDs of the properties to skip.
	LeaveOut []string
}

// DefaultParams returns the limits for a cluster with default timeouts. They require no evidence.
func DefaultParams() Params {
	return Params{
		ClockMargin: 0.02, Failover: 2500 * time.Millisecond, FailFast: 2 * time.Second,
		Slack: 250 * time.Millisecond, LinearizeTimeout: 30 * time.Second,
	}
}

// Violation is one case in which a property did not hold.
type Violation struct {
	// What describes the violation in one sentence.
	What string `json:"what"`
	// Operations and Entries are the few operations and log entries that prove the violation.
	Operations []history.Operation `json:"operations,omitempty"`
	Entries    []history.Entry     `json:"entries,omitempty"`
}

// Status is the outcome of checking one property.
type Status string

// The possible values of a [Status].
const (
	OK           Status = "ok"
	Violated     Status = "violated"
	Inconclusive Status = "inconclusive"
	// NotChecked means that the property was skipped, or that the history has no case to check.
	NotChecked Status = "not checked"
)

// Result says whether one property holds.
type Result struct {
	Property
	Status Status `json:"status"`
	// Checked is the number of cases that were checked. Unit names those cases, such as "grants".
	Checked int    `json:"checked"`
	Unit    string `json:"unit"`
	// Violations holds at most maxViolations of the violations. Found is their total number.
	Violations []Violation `json:"violations,omitempty"`
	Found      int         `json:"found,omitempty"`
	// Note says why a property was not checked, or what was left out.
	Note string `json:"note,omitempty"`
}

const maxViolations = 10

// Property is one guarantee, together with the function that checks it.
type Property struct {
	ID       string `json:"id"` // "P1" …
	Name     string `json:"name"`
	Sentence string `json:"sentence"`

	// needsLog is true if the property can be checked only when the log can be replayed.
	needsLog bool
	check    func(*run, *finding)
}

// Properties returns all properties in the order of their IDs.
func Properties() []Property { return slices.Clone(properties) }

var properties = []Property{
	{"P1", "same state", "Nodes that have applied the same entries have the same state.", false, checkSameState},
	{"P2", "one leader per term", "No term has two leaders.", false, checkLeaders},
	{"P3", "token is the index", "A token is the index of the log entry that made the grant, and identifies exactly one grant.", false, checkTokens},
	{"P4", "tokens in real time", "If one grant was acknowledged before another was requested, the first grant has the lower token.", false, checkTokenOrder},
	{"P5", "linearizable", "The calls on a lease are linearizable: each call that receives a result takes effect at one instant between its request and its response.", true, checkLinearLog},
	{"P5b", "linearizable without the log", "The calls on a lease are linearizable, checked using only the responses that clients received.", false, checkLinearAnswers},
	{"P6", "fenced registers", "A register rejects a write whose token is lower than a token it has accepted, and fenced updates are never lost.", false, checkRegisters},
	{"P7", "one holder", "At each index a lease has at most one live token. A lease and its slots are never in use together, and slots that are held together have the same generation.", true, ruleOf("P7")},
	{"P8", "never early", "A grant does not expire until a full TTL after its last renewal, and a lock delay is never shortened.", false, checkEarly},
	{"P9", "bounded expiry delay", "Once all faults have ended, a grant that is not renewed expires within its TTL plus one failover, and a free slot is granted to the first waiter within one failover.", false, checkLate},
	{"P10", "ended grants stay ended", "The token of an ended grant has no effect, and a wait that has ended never results in a grant.", false, checkDead},
	{"P11", "safe to retry", "A request creates at most one grant, no matter how often it is sent.", false, checkRepeats},
	{"P12", "first come, first served", "Waiters receive the lease in the order in which they were queued, and no waiter is skipped.", true, ruleOf("P12")},
	{"P13", "snapshots are complete", "The state of every node equals the result of replaying the whole log, even if the node installed a snapshot.", true, checkReplayHashes},
	{"P14", "responses match the log", "Every response matches the result of its log entry and respects real-time order, and the log contains no request that no client sent.", true, checkAnswers},
	{"P15", "available or fails fast", "With a healthy quorum, a lease is granted promptly. Without a quorum, requests fail fast instead of hanging.", false, checkProbes},
	{"P16", "consistent stale reads", "A stale read is marked as stale, returns a state that really existed, and is never older than an earlier read on the same connection.", false, checkStaleReads},
	{"P17", "a renewal in time wins", "If a renewal reaches the leader before the deadline, the grant does not expire before that renewal is applied.", true, checkArrivals},
	{"P18", "lookups are final", "If a request had an unknown outcome and a later lookup shows that it was not applied, it is never applied.", true, checkLooks},
	{"P19", "nodes keep running", "A node with a healthy disk restarts after any crash and never stops by itself. A node that cannot start reports why.", false, checkProcesses},
	{"P20", "bounded disk outages", "While a majority of the nodes is running, faulty disks interrupt the service for at most the disk write timeout plus one failover.", false, checkDisks},
	{"P21", "the Go client is correct", "No grant expires while the Go client reports it as held, and the client's changes to a lease are never reverted.", true, checkClient},
	{"P22", "events are complete", "A watcher receives every matching event exactly once, in log order.", true, checkStreams},
}

// finding collects the results while one property is checked.
type finding struct {
	checked    int
	unit       string
	violations []Violation
	found      int
	late       int // number of violations that are only missed time limits
	note       string
	undecided  bool // the check could not be completed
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

// Check checks a history against all properties.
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

// run holds a history and the derived data that several checks share.
type run struct {
	h *history.History
	p Params

	log      history.Log
	replay   *replay // nil if the log cannot be replayed
	noReplay string  // why the log cannot be replayed
	rules    map[string]*finding
	places   placement
	seen     *historyView // what is known from the responses alone
	join     *join        // nil without a replay
}

func newRun(h *history.History, p Params) *run {
	r := &run{h: h, p: p, log: h.Merge(), seen: view(h, p.Others)}
	r.places = newPlacement(h, r.log)
	r.replay, r.noReplay = newReplay(h, r.log)
	if r.replay != nil {
		r.join = newJoin(r)
		r.rules = applyRules(r.replay)
	}
	return r
}

// longest returns the longest time that d can last on a slow clock. The result is capped because
// some TTLs are close to the maximum duration, and callers must be able to add to the result
// without overflow.
func (p Params) longest(d time.Duration) time.Duration {
	return time.Duration(min(float64(d)*(1+p.ClockMargin), float64(never/4)))
}

// shortest returns the shortest time that d can last on a fast clock.
func (p Params) shortest(d time.Duration) time.Duration {
	return time.Duration(float64(d) * (1 - p.ClockMargin))
}
