package leaseclient

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"time"

	"leasehold/client/conformance"
)

// failedCase is a failed scenario. Its lists contain only the evidence that concerns the lease of the
// failure, from the latest call to acquire that lease on.
type failedCase struct {
	conformance.Result
	acquire   conformance.Call // zero if the scenario did not get that far
	calls     []conformance.Call
	replies   []conformance.Reply
	attempts  []conformance.Attempt
	incidents []conformance.Incident
}

func newCase(r conformance.Result) failedCase {
	c, e := failedCase{Result: r}, r.Evidence
	e.Lease = failedLease(r)
	c.acquire, _ = last(e.Calls, func(call conformance.Call) bool { return call.Op == "acquire" && call.Lease == e.Lease })
	matters := func(at time.Duration, lease string) bool {
		return at >= c.acquire.At && (lease == "" || lease == e.Lease)
	}
	c.calls = filter(e.Calls, func(call conformance.Call) bool { return matters(call.At, call.Lease) })
	c.replies = filter(e.Replies, func(r conformance.Reply) bool { return matters(r.Call.At, r.Call.Lease) })
	c.attempts = filter(e.Attempts, func(a conformance.Attempt) bool { return matters(a.Sent, a.Lease) })
	c.incidents = filter(e.Incidents, func(i conformance.Incident) bool {
		// What happened to a node or to this lease before the acquire still has an effect.
		return matters(i.At, i.Lease) || i.Node != "" || i.Lease != "" && i.Lease == e.Lease
	})
	return c
}

// failedLease returns the lease that the failure concerns. That is the lease that the scenario checked
// last, unless closing the client has stopped at the release of another lease.
func failedLease(r conformance.Result) string {
	a, ok := last(r.Evidence.Attempts, func(a conformance.Attempt) bool { return a.Op == "release" && refused(a) })
	if ok && r.Scenario.Name == "close" {
		return cmp.Or(a.Lease, r.Evidence.Lease)
	}
	return r.Evidence.Lease
}

// lastCall returns the call that the scenario made last.
func (c failedCase) lastCall() conformance.Call {
	call, _ := last(c.calls, func(conformance.Call) bool { return true })
	return call
}

// sent returns the attempts of an operation.
func (c failedCase) sent(op string) []conformance.Attempt {
	return filter(c.attempts, func(a conformance.Attempt) bool { return a.Op == op })
}

// reply returns the last reply of a type.
func (c failedCase) reply(replyType string) (conformance.Reply, bool) {
	return last(c.replies, func(r conformance.Reply) bool { return r.Type == replyType })
}

// slowestState returns the reading of the state that took longest.
func (c failedCase) slowestState() (slowest conformance.Reply) {
	for _, r := range c.replies {
		if r.Type == "state" && r.At-r.Call.At > slowest.At-slowest.Call.At {
			slowest = r
		}
	}
	return slowest
}

// releases returns the calls that released the lease.
func (c failedCase) releases() []conformance.Call {
	return filter(c.calls, func(call conformance.Call) bool { return call.Op == "release" || call.Op == "close" })
}

// incident returns the last incident of a kind.
func (c failedCase) incident(kind conformance.IncidentKind) (conformance.Incident, bool) {
	return last(c.incidents, func(i conformance.Incident) bool { return i.Kind == kind })
}

// start returns the time from which the client must count the TTL: the time of its last confirmed
// renewal, or else of the acquire that made the grant.
func (c failedCase) start() (at time.Duration, ok bool) {
	if a, ok := last(c.sent("renew"), confirmed); ok {
		return a.Sent, true
	}
	for _, a := range c.sent("acquire") {
		if a.Status == http.StatusOK {
			return a.Sent, true
		}
	}
	return 0, false
}

// validity is how long a confirmed request lets the client hold the lease.
func (c failedCase) validity() time.Duration { return c.acquire.TTL - c.acquire.TTL/20 }

// waited returns how long the client waited for the response to an attempt.
func (c failedCase) waited(a conformance.Attempt) time.Duration {
	if a.Ended == 0 {
		return c.Took - a.Sent
	}
	return a.Ended - a.Sent
}

func confirmed(a conformance.Attempt) bool { return responded(a, http.StatusOK) }

func redirected(a conformance.Attempt) bool { return responded(a, http.StatusTemporaryRedirect) }

func responded(a conformance.Attempt, status int) bool { return a.Answered && a.Status == status }

func seconds(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }

func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(v T) bool { return !keep(v) })
}

func last[T any](all []T, matches func(T) bool) (found T, ok bool) {
	for _, v := range slices.Backward(all) {
		if matches(v) {
			return v, true
		}
	}
	return found, false
}
