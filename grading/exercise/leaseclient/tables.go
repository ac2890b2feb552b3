package leaseclient

import (
	"fmt"
	"net/http"
	"slices"

	"leasehold/client/conformance"
)

// This file diagnoses the scenarios of [conformance.Tables]. They count only if the other scenarios
// of their stage pass, so the mistake lies in how the client handles the result that the row has forced.

// brokenByWaiting has the rule for each violation that a wait for another lease can cause.
var brokenByWaiting = map[conformance.Violation]int{
	conformance.SilentLoss: ruleReportLoss,
	conformance.GaveUp:     ruleRenew,
	conformance.CallFailed: ruleRetry,
	conformance.LateReturn: ruleGiveUp,
}

// failedRow returns an empty explanation if the general diagnosis applies.
func (c failedCase) failedRow() (rule int, explanation string) {
	if busy, ok := c.incident(conformance.OthersFail); ok && brokenByWaiting[c.Violation] != 0 {
		return brokenByWaiting[c.Violation], fmt.Sprintf("This happened while your client was retrying the %s of another lease. One lease must not wait for another, so a request must not block a thread or hold a lock that other leases need.", nouns[busy.Op])
	}
	switch c.Violation {
	case conformance.FalseSuccess:
		return c.falseSuccess()
	case conformance.NoMargin:
		if c.Scenario.Name == "repeated-pauses" {
			return ruleClock, "Alice still believed in the lease when she resumed just after its deadline. Either the deadline is later than 95% of this lease's TTL, or the state depends on a timer or on the renewal loop, which cannot run during a pause. Compare the clock with the deadline in the method that returns the state."
		}
	case conformance.CallFailed, conformance.NotReleased, conformance.WrongError, conformance.WrongGrant,
		conformance.RetriedRefusal, conformance.GaveUp, conformance.NotSent, conformance.Crashed:
	default:
		return 0, ""
	}
	a, forced := last(c.attempts, interfered)
	_, outage := c.incident(conformance.PortsClosed)
	if !forced && !outage {
		return 0, ""
	}
	switch c.Scenario.Name {
	case "redirected-calls", "redirected-renewals":
		if !slices.ContainsFunc(c.sent(a.Op), func(a conformance.Attempt) bool { return a.Status != 0 }) {
			return ruleRedirect, fmt.Sprintf("The %s got a 307, and your client did not follow the redirect. Send the same body to the URL in Location, in all three calls. The next node in the list need not be the leader.", nouns[a.Op])
		}
	case "unfit-responses", "false-grant", "false-renewal":
		if c.Violation == conformance.Crashed {
			return ruleFits, "Your program crashed after a 200 that does not fit the request; its output shows where. Any field may be missing from such a response, and the attempt has then failed."
		}
	case "refused-calls":
		return wrongRefusal(a)
	case "retried-calls", "retried-renewals":
		if outage {
			return ruleRetry, "No node accepted connections for a quarter of the client's timeout, and your client did not complete the call afterwards. Limit the time of a call, not the number of its attempts, and continue with the first node after the last."
		}
		return c.notRetried(a)
	case "failed-acquires", "failed-releases":
		return c.wrongFinalError()
	case "racing-release", "uncertain-lease":
		if c.Violation == conformance.NotReleased {
			return ruleRelease, "The lease was not lost, but your client sent no release. Send it also while the lease is uncertain or a renewal is in flight."
		}
	case "state-times":
		if c.Violation == conformance.GaveUp {
			return ruleRetry, "Your client gave up the lease before its deadline. Check that the deadline is 95% of the TTL (rule 7), and that a renewal is retried until then, however many attempts fail. The client's timeout does not limit a renewal."
		}
	}
	return 0, ""
}

func interfered(a conformance.Attempt) bool { return a.Forgery.Status != 0 || a.Lost }

// result names the forced result of an attempt.
func result(a conformance.Attempt) string {
	switch {
	case a.Broken:
		return "a broken connection"
	case a.Lost:
		return "a timeout"
	case a.Forgery.Status == http.StatusOK:
		return "a 200 that does not fit"
	}
	return fmt.Sprintf("a %d", a.Forgery.Status)
}

func (c failedCase) falseSuccess() (int, string) {
	forced := filter(c.attempts, interfered)
	if len(forced) == 0 || forced[0].Lost && !forced[0].Broken {
		return ruleClock, "No renewal of this lease was confirmed for half of its TTL, but it was still held. Compute the state from this lease's own start and TTL, and move the start only after a 200 that fits."
	}
	a := forced[0]
	if a.Forgery.Status != http.StatusOK {
		return ruleClock, fmt.Sprintf("The renewal ended with %s, but the lease was still held after half of its TTL. Only a 200 that fits the request restarts the TTL.", result(a))
	}
	advice := map[string]string{
		"acquire": "your name, your holder and a token above 0",
		"renew":   "your name, holder and token",
		"release": "your name and token, and do not hide the error of a release that was not confirmed",
	}
	return ruleFits, fmt.Sprintf("The cluster never saw this %s, but your client took it for a success. A 200 with a wrong or missing field is a failed attempt. Check that the body has %s.", nouns[a.Op], advice[a.Op])
}

func wrongRefusal(a conformance.Attempt) (int, string) {
	switch {
	case a.Forgery.Status != http.StatusGone:
		return ruleRefusal, fmt.Sprintf("The %s got %s. In a release as in an acquire, and also in a retry, a 400 ends the call with InvalidArgument, and a 409 with NotAcquired.", a.Op, result(a))
	case a.Op == "release":
		return ruleRelease, "The release got a 410, so nothing is left to release. Do not retry; either succeed or fail with LeaseLost."
	}
	return ruleRefusal, "The acquire got a 410, so the grant for its request_id has already ended. That is a refusal too: as the README's table of results says, fail with LeaseLost and do not retry."
}

// notRetried explains a call that another attempt would have completed. a is its last failed attempt.
func (c failedCase) notRetried(a conformance.Attempt) (int, string) {
	attempts := c.sent(a.Op)
	switch {
	case attempts[len(attempts)-1].Status != 0:
		return 0, "" // the retry reached the node
	case a.Lost && c.waited(a) > conformance.DefaultTimeout*3/4:
		return ruleTimeout, fmt.Sprintf("One attempt of the %s waited %s, which left no time for another. Limit each attempt to 2 s, however long the TTL is, and also when it follows a redirect.", nouns[a.Op], seconds(c.waited(a)))
	case a.Forgery.Status == http.StatusTemporaryRedirect:
		return ruleRetry, "The node in Location responded with another 307, which happens when the leader changes. Follow that redirect too, or retry at the next node."
	case len(filter(attempts, interfered)) > 1:
		return ruleRetry, fmt.Sprintf("After %s, your client sent every retry of the %s to the same node, although the other nodes worked. Send each retry to the next node in the list.", result(a), nouns[a.Op])
	}
	return ruleRetry, fmt.Sprintf("Your client did not retry the %s after %s. Only a 200 that fits, a 400, a 409 or a 410 ends a call before its time runs out.", nouns[a.Op], result(a))
}

func (c failedCase) wrongFinalError() (int, string) {
	if _, done := c.reply("done"); done {
		return ruleGiveUp, "No attempt of the release was confirmed, but your client reported no error. The state is released, and the call must still fail with Unavailable or OutcomeUnknown."
	}
	for _, a := range filter(c.attempts, interfered) {
		if status := a.Forgery.Status; status != http.StatusServiceUnavailable && status != http.StatusTemporaryRedirect {
			return ruleGiveUp, fmt.Sprintf("One attempt ended with %s, so it may have taken effect, and the error must be OutcomeUnknown. Remember this across attempts, whatever the results of the others are.", result(a))
		}
	}
	return ruleGiveUp, "A 307, a 503 and a refused connection have no effect. No attempt had another result, so the error must be Unavailable."
}
