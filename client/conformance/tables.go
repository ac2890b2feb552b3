package conformance

import (
	"fmt"
	"net/http"
	"slices"
	"time"
)

// Tables returns the scenarios that only the lease client exercise runs. They go through the tables
// in its README row by row, and belong to no level, because that page is stricter than the rules for
// a complete client. A failure has a [Violation] and [Evidence], but no advice.
func Tables() []Scenario {
	return []Scenario{
		tableScenario("redirected-calls", redirectedCalls),
		tableScenario("redirected-renewals", redirectedRenewals),
		tableScenario("unfit-responses", unfitResponses),
		tableScenario("unconfirmed-renewals", unconfirmedRenewals),
		tableScenario("refused-calls", refusedCalls),
		tableScenario("retried-calls", retriedCalls),
		tableScenario("retried-renewals", retriedRenewals),
		tableScenario("failed-acquires", failedCalls("acquire")),
		tableScenario("failed-releases", failedCalls("release")),
		tableScenario("renewal-times", renewalTimes),
		tableScenario("racing-release", racingRelease),
		tableScenario("late-confirmation", lateConfirmation),
		tableScenario("repeated-pauses", repeatedPauses),
		tableScenario("uncertain-lease", uncertainLease),
		tableScenario("state-times", stateTimes),
		tableScenario("busy-at-deadline", busyAtDeadline),
		tableScenario("busy-renewing", busyRenewing),
		tableScenario("busy-calling", busyCalling),
	}
}

// table is a trial in which the network decides the result of each attempt. The client has three
// addresses that all lead to one real node, so an attempt that the network lets pass succeeds,
// whichever address the client has chosen.
type table struct {
	*trial
	network *network
	driver  *driver
	leases  int // number of names that newName has returned
}

func tableScenario(name string, run func(*table)) Scenario {
	return Scenario{Name: name, OneNode: true, run: func(t *trial) {
		run(&table{trial: t, network: t.newNetwork(t.cluster.servers())})
	}}
}

// DefaultTimeout is the client's timeout in the tables that do not wait for it to pass.
const DefaultTimeout = 10 * time.Second

// lateness is how long after its time limit a call may return, or a loss may be reported. A stall of
// that length makes a trial inconclusive.
const lateness = 900 * time.Millisecond

// open starts the driver with the timeout of its client.
func (t *table) open(timeout time.Duration) {
	t.driver = t.startDriverOn(t.network, t.config.Driver, command{TimeoutMillis: timeout.Milliseconds()})
}

// require ends the trial with the violation unless ok is true.
func (t *table) require(ok bool, v Violation) {
	if !ok {
		t.violatef(v, "%s", v)
	}
}

// newName returns an unused name. Each row has its own lease, so that a story contains only one row.
func (t *table) newName() string {
	t.leases++
	return fmt.Sprintf("jobs/%d", t.leases)
}

func (t *table) hold(ttl time.Duration) grant { return t.driver.hold(t.newName(), ttl) }

// subject identifies the attempts that a row is about.
type subject struct{ op, name string }

func (s subject) matches(r request) bool { return r.op == s.op && r.name == s.name }

func (g grant) renewals() subject { return subject{"renew", g.name} }

func (g grant) releases() subject { return subject{"release", g.name} }

// intercept applies a rule to the attempts of a subject before they reach the node. Everything else
// passes.
func (t *table) intercept(s subject, decide rule) {
	t.network.inject("the network decides the attempts to "+s.op+" "+s.name, func(r request) fate {
		if !s.matches(r) || r.status != 0 {
			return fate{}
		}
		return decide(r)
	})
}

// withhold lets the attempts of a subject take effect, and keeps their responses until deliver is called.
func (t *table) withhold(s subject) (deliver func()) {
	gate := make(chan struct{})
	t.network.inject("the network withholds the responses to "+s.op+" "+s.name, func(r request) fate {
		if !s.matches(r) || r.status == 0 {
			return fate{}
		}
		return fate{gate: gate}
	})
	return func() { close(gate) }
}

func (t *table) attempts(s subject) []request {
	return slices.DeleteFunc(t.network.all(), func(r request) bool { return !s.matches(r) })
}

// confirmations counts the attempts of a subject to which the node has responded with 200.
func (t *table) confirmations(s subject) int {
	return len(slices.DeleteFunc(t.attempts(s), func(r request) bool { return r.status != http.StatusOK }))
}

// awaitRenewal waits until the node has confirmed the latest renewal of a grant, or for its whole TTL.
func (t *table) awaitRenewal(g grant) {
	t.poll(g.ttl(), func() bool {
		sent := t.attempts(g.renewals())
		return len(sent) > 0 && sent[len(sent)-1].status == http.StatusOK
	})
}

// latestStart returns the latest time from which the client may count the TTL of a grant: the arrival
// of the last request whose confirmation the network has let pass.
func (t *table) latestStart(g grant) (start time.Time) {
	for _, r := range t.network.all() {
		confirmed := r.status == http.StatusOK && r.fate == fate{}
		if confirmed && r.name == g.name {
			start = r.at
		}
	}
	return start
}

// programCalls are the calls whose result the program sees.
var programCalls = []string{"acquire", "release"}

// call is an acquire or a release that a row is going to make.
type call struct {
	subject
	grant grant // the grant to release
}

// prepare returns a call that succeeds unless the network interferes.
func (t *table) prepare(op string) call {
	if op == "acquire" {
		return call{subject: subject{op, t.newName()}}
	}
	g := t.hold(longTTL)
	t.require(believesHeld(g.state()), GaveUp)
	return call{g.releases(), g}
}

// begin sends the command of a call, and returns its ID.
func (t *table) begin(c call) int {
	if c.op == "acquire" {
		return t.driver.acquire(c.name, longTTL, 0)
	}
	return t.driver.send(command{Op: "release", Of: c.grant.id})
}

// finish waits for the reply to a call. A release must end the lease, whatever its reply is.
func (t *table) finish(c call, id int) reply {
	r := t.driver.next(id)
	if c.op == "release" {
		t.mustStay(c.grant, released)
	}
	return r
}

// mustSucceed checks that both the client and the node have completed a call.
func (t *table) mustSucceed(c call, id int) {
	r := t.finish(c, id)
	if c.op == "acquire" {
		t.driver.accept(r)
		return
	}
	t.driver.mustHaveType(r, "done")
	t.require(t.confirmations(c.subject) > 0, NotReleased)
}

// mustStay checks that a grant still has its final state, and that no further loss was reported.
func (t *table) mustStay(g grant, final string) {
	t.require(g.state() == final, WrongState)
	g.mustReportNothing("A lease ends only once.")
}
