package leaseclient

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"leasehold/client/conformance"
)

const ms = time.Millisecond

// heldLease returns a result in which the client has acquired jobs/a after a redirect.
func heldLease(scenario string, v conformance.Violation, took time.Duration) conformance.Result {
	acquire := conformance.Call{At: 1000 * ms, Op: "acquire", Lease: "jobs/a", TTL: 4000 * ms}
	return conformance.Result{Scenario: conformance.Scenario{Name: scenario}, Violation: v, Took: took, Evidence: conformance.Evidence{
		Lease:    "jobs/a",
		Calls:    []conformance.Call{{Op: "open"}, acquire},
		Replies:  []conformance.Reply{{At: 1020 * ms, Call: acquire, Type: "acquired", Token: 4}},
		Attempts: []conformance.Attempt{answered(1000*ms, "acquire", "n1", 307), answered(1010*ms, "acquire", "n3", 200)},
	}}
}

func answered(at time.Duration, op, node string, status int) conformance.Attempt {
	return conformance.Attempt{Sent: at, Ended: at + ms, Op: op, Lease: "jobs/a", Node: node, Status: status, Answered: true}
}

func lostRenewal(from, to time.Duration, node string) conformance.Attempt {
	return conformance.Attempt{Sent: from, Ended: to, Op: "renew", Lease: "jobs/a", Node: node, Lost: true}
}

func TestStory_KeepsOnlyTheEventsThatMatter(t *testing.T) {
	r := heldLease("cut-off", conformance.TwoHolders, 7900*ms)
	e := &r.Evidence
	other := answered(2000*ms, "renew", "n3", http.StatusGone)
	other.Lease = "jobs/b"
	e.Attempts = append(e.Attempts, other, answered(2300*ms, "renew", "n3", 200), answered(3600*ms, "renew", "n3", 200),
		lostRenewal(4900*ms, 5900*ms, "n1"), lostRenewal(6000*ms, 7000*ms, "n2"))
	e.Incidents = []conformance.Incident{{At: 4000 * ms, Kind: conformance.CutOff}, {At: 7700 * ms, Kind: conformance.RivalGranted, Lease: "jobs/a", Token: 9}}
	for _, at := range []time.Duration{5000 * ms, 7800 * ms} {
		e.Replies = append(e.Replies, conformance.Reply{At: at, Call: conformance.Call{At: at, Op: "state", Lease: "jobs/a"}, Type: "state", State: "held"})
	}
	want := ` 0.0 s  alice calls acquire for "jobs/a" with a TTL of 4 s
 0.0 s  acquire returns the lease, with token 4
 2.6 s  alice sends the last of 2 renewals that are confirmed
 3.0 s  the network cuts alice off from all nodes
 3.9 s  alice's renewal goes to n1, n2 (2 attempts until 5.0 s): no response for 1.0 s
 6.4 s  the deadline passes: 95% of the TTL since the request at 2.6 s
 6.7 s  the cluster grants the lease to bob, with token 9
 6.8 s  alice says that her lease is held`
	if got := strings.Join(newCase(r).story(), "\n"); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestStory_HasALimitedLength(t *testing.T) {
	r := heldLease("hold", conformance.Crashed, time.Minute)
	for i := range 1000 {
		r.Evidence.Attempts = append(r.Evidence.Attempts, answered(2000*ms+time.Duration(i)*ms, "renew", "n3", 503+i%2))
	}
	got := newCase(r).story()
	if len(got) != maxStoryLines || !strings.Contains(got[firstLines], "(992 more events)") {
		t.Errorf("want %d lines with a note about 992 omitted events, got:\n%s", maxStoryLines, strings.Join(got, "\n"))
	}
}

// The wrong solutions in examples/exercises test the most common mistakes against real nodes.
func TestDiagnose_TellsTheCausesOfAnUnnecessaryLossApart(t *testing.T) {
	type attempts = []conformance.Attempt
	for _, test := range []struct {
		rule     int
		phrase   string
		lostAt   time.Duration
		attempts attempts
		incident conformance.IncidentKind
	}{
		{ruleRenew, "No node received a renewal", 4800 * ms, nil, conformance.Healed},
		{ruleClock, "no request had failed", 2000 * ms, nil, conformance.Healed},
		{ruleRedirect, "did not follow", 4800 * ms, attempts{answered(2300*ms, "renew", "n1", 307)}, conformance.Healed},
		{ruleRenew, "exactly the fields", 2300 * ms, attempts{answered(2300*ms, "renew", "n3", 400)}, conformance.Healed},
		{ruleRenew, "already expired", 5100 * ms, attempts{answered(5100*ms, "renew", "n3", 410)}, conformance.Healed},
		{ruleRenew, "does not move its deadline", 4800 * ms, attempts{answered(3600*ms, "renew", "n3", 200)}, conformance.Healed},
		{ruleRenew, "Renew in a loop", 6100 * ms, attempts{answered(2300*ms, "renew", "n3", 200)}, conformance.Healed},
		{ruleRetry, "after a short pause", 4800 * ms, attempts{lostRenewal(2300*ms, 3300*ms, "n3")}, conformance.Healed},
		{ruleRetry, "refused connection or a 503", 2300 * ms, attempts{answered(2300*ms, "renew", "n1", 307)}, conformance.NodeKilled},
		{ruleRetry, "every retry to n3", 4800 * ms, attempts{lostRenewal(2300*ms, 3300*ms, "n3"), lostRenewal(3400*ms, 4400*ms, "n3")}, conformance.NodePaused},
	} {
		r := heldLease("hold", conformance.GaveUp, test.lostAt)
		r.Evidence.Attempts = append(r.Evidence.Attempts, test.attempts...)
		r.Evidence.Incidents = []conformance.Incident{{At: 1100 * ms, Kind: test.incident, Node: "n3"}}
		if rule, explanation := newCase(r).diagnose(); rule != test.rule || !strings.Contains(explanation, test.phrase) {
			t.Errorf("want rule %d and %q, got rule %d: %s", test.rule, test.phrase, rule, explanation)
		}
	}
}

func TestDiagnose_BlamesOnlyWhatTheRefusedAcquireShows(t *testing.T) {
	for _, test := range []struct {
		name, body string
		status     int
		rule       int
		phrase     string
	}{
		{"jobs/a", `{"name":"jobs/a","ttl_ms":4}`, 400, ruleAcquire, "must be 4000, but your client sent 4."},
		{"jobs/a", `{"name":"jobs/a"}`, 409, ruleAcquire, "sent no ttl_ms"},
		{"jobs/a", `{"name":"jobs/a","ttl_ms":4000}`, 400, ruleAcquire, "exactly the fields"},
		{"jobs/a", `{"name":"jobs/a","ttl_ms":4000}`, 409, ruleRefusal, "must fail with NotAcquired"},
		{"jobs/a", `{"name":"jobs/a","ttl_ms":4000}`, 503, ruleRetry, "stopped trying"},
		{"a b", `{"name":"a b","ttl_ms":4000}`, 400, ruleRefusal, "must not contain spaces"},
		{"a b", `{"name":"a b","ttl_ms":4000}`, 307, ruleRedirect, "did not follow"},
	} {
		a := answered(ms, "acquire", "n3", test.status)
		a.Lease, a.Body = test.name, test.body
		c := newCase(conformance.Result{Violation: conformance.WrongError, Evidence: conformance.Evidence{
			Lease:    test.name,
			Calls:    []conformance.Call{{Op: "acquire", Lease: test.name, TTL: 4000 * ms}},
			Attempts: []conformance.Attempt{a},
		}})
		if rule, explanation := c.diagnose(); rule != test.rule || !strings.Contains(explanation, test.phrase) {
			t.Errorf("%s with %d: want rule %d and %q, got rule %d: %s", test.body, test.status, test.rule, test.phrase, rule, explanation)
		}
	}
}
