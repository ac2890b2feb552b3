package leaseclient

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"leasehold/client/conformance"
)

// This file diagnoses the renewal loop from the times and the outcomes of its attempts.

// notKept explains why a client lost a lease that it could have kept.
func (c failedCase) notKept() (int, string) {
	if rule, explanation, ok := c.misdirected("renew"); ok {
		return rule, explanation
	}
	if explanation, ok := c.malformed("renew"); ok {
		return ruleRenew, explanation
	}
	start, _ := c.start()
	lostAt := c.Took
	if r, ok := c.reply("lost"); ok {
		lostAt = r.At
	}
	// The attempts that failed since the last confirmation. Those at a crashed node leave no trace.
	failed := filter(c.sent("renew"), func(a conformance.Attempt) bool { return a.Sent > start && !redirected(a) })
	_, crashed := c.incident(conformance.NodeKilled)
	_, paused := c.incident(conformance.ClientPaused)
	ttl, left := c.acquire.TTL, start+c.validity()-lostAt
	early := left > ttl/10

	if a, ok := last(failed, func(a conformance.Attempt) bool { return c.waited(a) > ttl*2/5 }); ok {
		return ruleTimeout, fmt.Sprintf("One attempt to renew waited %s for a node that did not respond, which used up the time until the deadline. The attempt has no timeout, or one that is too long. Give up an attempt after a quarter of the TTL, and try the next node.", seconds(c.waited(a)))
	}
	switch {
	case len(failed) > 0 && responded(failed[0], http.StatusGone):
		return ruleRenew, fmt.Sprintf("The leader did not know the grant in the renewal %s, which was sent %s after the last confirmed request. Either the lease had already expired, or the name or the token is wrong.", failed[0].Body, seconds(failed[0].Sent-start))
	case early && len(filter(c.sent("renew"), confirmed)) > 30:
		return ruleRenew, "Your client renewed without a pause, and then gave up the lease. After each confirmed renewal, compute both the next renewal and the deadline from the new start."
	case early && paused && len(failed) == 0:
		return ruleRenew, "The lease was uncertain when the process resumed, and your client gave it up. An uncertain lease has not ended, so renew it until its deadline."
	case early && crashed:
		return ruleRetry, fmt.Sprintf("The leader crashed, and your client gave up the lease %s before its deadline. It probably treats a refused connection or a 503 as a loss. Keep trying all nodes until the deadline, because one of them becomes the new leader.", seconds(left))
	case early && len(failed) > 0:
		return ruleRetry, fmt.Sprintf("Your client gave up the lease after a failed renewal, although %s remained until the deadline. A renewal without a response is not a loss. Only a 410 or the deadline ends a lease, so keep retrying until then.", seconds(left))
	case early && slices.ContainsFunc(c.sent("renew"), confirmed):
		return ruleRenew, fmt.Sprintf("Your client gave up the lease %s too early, although the leader had confirmed its renewal. Either it does not accept the 200, or a confirmed renewal does not move its deadline.", seconds(left))
	case early:
		return ruleClock, fmt.Sprintf("Your client gave up the lease %s before its deadline, and no request had failed. Check how it computes the deadline, and the units of its times.", seconds(left))
	case crashed && len(failed) == 0:
		return ruleRetry, "After the leader crashed, no renewal reached the other two nodes, which had elected a new leader. Your client seems to keep using the dead node. Send each retry to the next node in the list."
	case len(c.sent("renew")) == 0:
		return ruleRenew, "No node received a renewal, so the lease ran out. Start a goroutine or a thread in acquire that posts to /v1/renew every third of the TTL. If you already have one, check the unit of its sleep."
	case len(failed) == 0:
		return ruleRenew, "Your client renewed the lease, but then sent no further renewal in time. Renew in a loop, and wait only a third of the TTL between renewals."
	case len(failed) > 1 && c.onlyTriedPausedNode(start):
		return ruleRetry, fmt.Sprintf("Your client sent every retry to %s, which is paused, while the other two nodes had elected a new leader. Send each retry to the next node in the list.", failed[0].Node)
	}
	return ruleRetry, "A renewal failed, and no retry succeeded before the deadline. Retry after a short pause, such as 50 ms, and at the next node, instead of waiting for the next regular renewal. Also check that the first attempt starts after a third of the TTL, and takes at most a quarter."
}

func (c failedCase) onlyTriedPausedNode(since time.Duration) bool {
	paused, ok := c.incident(conformance.NodePaused)
	return ok && !slices.ContainsFunc(c.sent("renew"), func(a conformance.Attempt) bool { return a.Sent > since && a.Node != paused.Node })
}

// silentLoss explains why the client did not call the callback in time.
func (c failedCase) silentLoss() (int, string) {
	renewals := c.sent("renew")
	if c.Scenario.Name == "revoke" || c.Scenario.Name == "uncertain-lease" {
		gone := func(a conformance.Attempt) bool {
			return responded(a, http.StatusGone) || a.Forgery.Status == http.StatusGone
		}
		if !slices.ContainsFunc(renewals, gone) {
			return ruleRenew, "Your client holds several leases here, and it did not renew this one in time, so it did not learn that the lease was revoked. Each lease needs renewals of its own."
		}
		return ruleGone, "The leader refused the renewal with 410, but your client did not call the callback immediately. A 410 is not a failed attempt to retry: whether the lease is held or uncertain, the grant has ended, and bob can have the lease immediately."
	}
	if a, ok := last(renewals, func(a conformance.Attempt) bool { return a.Ended == 0 && c.waited(a) > c.acquire.TTL/8 }); ok {
		return ruleReportLoss, fmt.Sprintf("The deadline passed, but your client did not call the callback, because a renewal had been waiting for %s. The attempt has no timeout, or one that reaches beyond the deadline, and a node that is paused or cut off never responds. End every attempt by the deadline at the latest.", seconds(c.waited(a)))
	}
	return ruleReportLoss, "The deadline passed, but your client did not call the callback. The program does not keep reading the state, so it would continue its work. End the retries at the deadline, and call the callback then, even if reading the state has already marked the lease as lost."
}
