package leaseclient

import (
	"fmt"
	"net/http"
	"slices"

	"leasehold/cli/internal/conformance"
)

// diagnose returns the rule that the client has broken, and an explanation that names the likely
// mistake. If the evidence fits several mistakes, the explanation names them all.
func (c failedCase) diagnose() (rule int, explanation string) {
	switch c.Violation {
	case conformance.Crashed:
		return 0, "Your program ended while the check was using it. The last lines of its output, if there are any, show why."
	case conformance.Hangs:
		return c.hangs()
	case conformance.KeepsRunning:
		return ruleRenew, "The program did not exit after its main function had returned. The renewals must not keep it alive; in Python, start their thread with daemon=True."
	case conformance.CallFailed, conformance.NotReleased:
		return c.callFailed()
	case conformance.WrongError:
		return c.wrongError()
	case conformance.WrongGrant:
		return ruleAcquire, "Acquire returned a lease that the cluster does not know with this holder and token. Send the holder that the client was created with, and return a lease only after a 200, with the token from that response."
	case conformance.WrongTTL:
		return ruleAcquire, fmt.Sprintf("The lease has another TTL than the program asked for. The field ttl_ms is in milliseconds, so it must be %d here.", c.acquire.TTL.Milliseconds())
	case conformance.RetriedRefusal:
		return ruleRefusal, "Your client repeated an acquire that the leader had refused. A 400 or a 409 is the result of the call, and every node would give the same result, so return the error immediately."
	case conformance.BadRequestID:
		return c.badRequestID()
	case conformance.LateRetry:
		return ruleGiveUp, "Your client sent an acquire after the call had already failed. Nobody would use or release that grant, so end all retries before you return."
	case conformance.FalseGrant:
		return ruleFits, "The cluster never saw this acquire, but your client returned a lease because the status was 200. Proxies and other servers respond with 200 too. Check that the body has your name and holder and a token above 0, and otherwise treat the attempt as failed."
	case conformance.NotSent:
		return c.notSent()
	case conformance.GaveUp, conformance.Expired:
		return c.notKept()
	case conformance.RenewsFast:
		return ruleRenew, fmt.Sprintf("Your client sent %d renewals where about nine are enough. Wait for a third of the TTL after each confirmed renewal, and check the unit of that time.", len(c.sent("renew")))
	case conformance.StaysUncertain:
		return ruleClock, "The lease stayed uncertain although renewals were confirmed. A confirmed renewal restarts the TTL, so the lease is held again until half of the TTL has passed since that renewal was sent."
	case conformance.NotUncertain:
		return ruleClock, "No renewal had been confirmed for half of the TTL, but the state was still held. From then on it must be uncertain, which warns the program not to begin new work."
	case conformance.TwoHolders:
		rule, explanation = c.believesTooLong()
		return rule, "Alice and bob both believed that they held the lease. " + explanation
	case conformance.NoMargin:
		return c.lateDeadline()
	case conformance.WrongState:
		return c.wrongState()
	case conformance.Revived:
		return ruleFinal, "Your client revived a lost lease. The program has already been told to stop its work, so the lease must stay lost. Record the loss, stop renewing, and ignore a confirmation that arrives afterwards."
	case conformance.SilentLoss:
		return c.silentLoss()
	case conformance.NoReason:
		return ruleGone, `Your client reported the loss without the server's reason. Pass the "detail" of the 410 response to the callback, so that the user learns why the lease has ended.`
	case conformance.BlocksRival:
		return ruleRenew, "Bob waited for 20 s, but alice's lease did not expire. Your client asks for a longer TTL than it was given, or something keeps renewing a lease that has ended."
	}
	return 0, c.Failure // a driver that the student has written does not follow the protocol
}

func (c failedCase) hangs() (int, string) {
	op := c.lastCall().Op
	if op == "close" {
		op = "release"
	}
	attempts := c.sent(op)
	switch {
	case op == "state":
		return ruleClock, "Reading the state did not return within 20 s. It probably waits for a lock that your client holds during a request or a sleep, or has not unlocked. Hold the lock only while you read or change the lease's fields."
	case op == "acquire" && len(c.sent("renew")) > 0:
		return ruleRenew, "Acquire renews the lease itself and never returns. Start the renewal loop in a goroutine or a thread, and return the lease."
	case len(attempts) > 0 && c.waited(attempts[len(attempts)-1]) > c.Took/2:
		return ruleTimeout, fmt.Sprintf("The %s did not return within 20 s, because an attempt has no timeout, or a very long one. Limit each attempt, and never let it last beyond the client's timeout.", op)
	case len(attempts) > 3:
		if rule, explanation, ok := c.misdirected(op); ok {
			return rule, explanation
		}
		if slices.ContainsFunc(attempts, refused) {
			return ruleRefusal, fmt.Sprintf("Your client keeps repeating the %s, although the leader has refused it. A refusal is the result of the call, so return it immediately.", op)
		}
		return ruleGiveUp, fmt.Sprintf("Your client retries the %s without end. Stop when the client's timeout has passed since the call began.", op)
	case c.Scenario.Name == "no-server":
		return ruleGiveUp, "All nodes were down, and the acquire did not return within 20 s. Stop retrying when the client's timeout has passed since the call began."
	}
	return 0, fmt.Sprintf("The %s did not return within 20 s, and it was not waiting for a node. Look for an endless loop, a long sleep, or a lock that is taken twice.", op)
}

func refused(a conformance.Attempt) bool {
	return responded(a, http.StatusBadRequest) || responded(a, http.StatusConflict)
}

// misdirected recognizes an operation whose last attempts only led to redirects.
func (c failedCase) misdirected(op string) (rule int, explanation string, ok bool) {
	attempts := c.sent(op)
	if len(attempts) == 0 || !redirected(attempts[len(attempts)-1]) {
		return 0, "", false
	}
	// A redirect to a crashed node leaves no trace, even if the client follows it.
	start, _ := c.start()
	if _, crashed := c.incident(conformance.NodeKilled); crashed || slices.ContainsFunc(attempts, func(a conformance.Attempt) bool { return a.Sent > start && !redirected(a) }) {
		return 0, "", false
	}
	return ruleRedirect, fmt.Sprintf("The %s went to a follower, which responded with 307, and your client did not follow the redirect. Only the leader can serve a request, so send the same body to the URL in Location.", nouns[op]), true
}

// malformed recognizes an operation that the leader rejected because of its body.
func (c failedCase) malformed(op string) (explanation string, ok bool) {
	a, ok := last(c.sent(op), func(a conformance.Attempt) bool {
		return responded(a, http.StatusBadRequest) || op != "acquire" && responded(a, http.StatusConflict)
	})
	return fmt.Sprintf(`The leader rejected the %s %s with status %d. Send exactly the fields that the README shows for this call, with the same holder each time; the "detail" of the response says what is wrong.`, nouns[op], a.Body, a.Status), ok
}

// callFailed explains an acquire or a release that should have succeeded.
func (c failedCase) callFailed() (int, string) {
	op, rule := "release", ruleRelease
	if c.lastCall().Op == "acquire" {
		op, rule = "acquire", ruleAcquire
	}
	attempts := c.sent(op)
	if len(attempts) == 0 {
		return c.nothingSent(op, rule)
	}
	if rule, explanation, ok := c.misdirected(op); ok {
		return rule, explanation
	}
	if explanation, ok := c.malformed(op); ok {
		return rule, explanation
	}
	final := attempts[len(attempts)-1]
	switch {
	case op == "acquire" && responded(final, http.StatusGone):
		return ruleRequestID, "The leader responded with 410, because the request_id belongs to an earlier acquire whose grant has ended. Choose a new random request_id each time the program calls acquire."
	case op == "acquire" && responded(final, http.StatusConflict):
		return c.badRequestID()
	case op == "release" && responded(final, http.StatusGone):
		return ruleRelease, "The leader responded to the release with 410, so it knows no such grant. Send the name and the token that the acquire returned."
	case confirmed(final):
		return rule, fmt.Sprintf("The leader confirmed the %s, but your client reported an error. Check how it decides whether a 200 fits the request: an acquire accepts any token above 0, and the response to a release has no holder.", op)
	case c.Scenario.Name == "slow-acquire":
		return ruleGiveUp, "Your client stopped waiting for a slow response, and the call failed. Wait for at least half a second. After a timeout, either retry or report OutcomeUnknown, because the attempt may have taken effect."
	}
	return ruleRetry, fmt.Sprintf("An attempt failed, and your client gave up the %s although time was left. Send the same request again. That is safe even if the first attempt took effect, because the server recognizes the retry.", op)
}

func (c failedCase) nothingSent(op string, rule int) (int, string) {
	if len(c.sent("")) > 0 {
		return rule, fmt.Sprintf("Your client sent a request to a path that is not one of the three calls. The URL must be http://HOST:PORT/v1/%s.", op)
	}
	return rule, fmt.Sprintf("No node received the %s. Begin with the TODO in the %[1]s method of client.go or client.py: use the function in api.go or api.py to post the request to http://HOST:PORT/v1/%[1]s, where HOST:PORT is one of the client's servers.", op)
}

func (c failedCase) badRequestID() (int, string) {
	if slices.ContainsFunc(c.sent("acquire"), func(a conformance.Attempt) bool { return a.RequestID == "" }) {
		return ruleRequestID, "Your client sent an acquire without a request_id. The server then cannot recognize a retry, and refuses it because the first attempt already holds the lease. Send a random ID."
	}
	return ruleRequestID, "Your client retried the acquire with a new request_id. The server therefore saw a second, unrelated acquire of a lease that alice's first attempt already holds. Choose the ID once, before the retry loop."
}

func (c failedCase) wrongError() (int, string) {
	switch c.Scenario.Name {
	case "no-server":
		return ruleGiveUp, "Every connection was refused, so no attempt can have taken effect, and the error must be Unavailable. Tell a request that was not sent from one that got no response."
	case "give-up":
		return ruleGiveUp, "The acquire was sent and no response came, so the cluster may have granted the lease, and the error must be OutcomeUnknown. Remember this across attempts: a later attempt that is not sent does not undo an earlier one."
	}
	if rule, explanation, ok := c.misdirected("acquire"); ok {
		return rule, explanation
	}
	if _, ok := last(c.sent("acquire"), func(a conformance.Attempt) bool { return responded(a, http.StatusConflict) }); ok {
		return ruleRefusal, `The leader refused the acquire with 409, so the call must fail with NotAcquired. The error must carry the "code" of the response, and the "holder" inside its "lease" if there is one.`
	}
	return ruleRefusal, "A name must not contain spaces, so the leader refuses this acquire with 400, and the call must fail with InvalidArgument."
}

func (c failedCase) notSent() (int, string) {
	switch c.lastCall().Op {
	case "release":
		return c.callFailed()
	case "acquire":
		if _, acquired := c.reply("acquired"); !acquired {
			return c.callFailed()
		}
	}
	return c.notKept()
}

// believesTooLong explains why the client still counted a lease as held when bob had it.
func (c failedCase) believesTooLong() (int, string) {
	switch c.Scenario.Name {
	case "revoke":
		return ruleGone, "Your client called the callback after the 410, but did not change the state. Set the state to lost first."
	case "paused-client":
		return ruleClock, "Your state depends on a timer or on the renewal loop, and neither ran while the process was paused. Compare the clock with the deadline in the method that returns the state."
	case "unconfirmed-release":
		return ruleRelease, "Your client keeps the lease until its release is confirmed, but a release can take effect without a response. Set the state to released before you send the request."
	case "false-renewal":
		return ruleFits, "No renewal reached the cluster, but your client extended its deadline because the status was 200. Check that the body has your name, holder and token, and otherwise treat the attempt as failed."
	case "slow-acquire", "slow-renewal", "replayed-grant":
		return c.countsTooLate()
	}
	if _, reported := c.reply("lost"); reported {
		return ruleClock, "Your client called the callback, but its state does not say lost. Compare the clock with the deadline in the method that returns the state."
	}
	return ruleClock, "Your client seems to believe in the lease until a server says otherwise, but no server can reach a client that is cut off. It must give up the lease by its own clock. If it already has a deadline, check that the deadline is 95% of the TTL, and that only a confirmed renewal moves it."
}

func (c failedCase) countsTooLate() (int, string) {
	const why = "The server's timer was already running while the response was in transit. Read the clock before you send the request, and use that time when the 200 arrives."
	grants := filter(c.sent("acquire"), func(a conformance.Attempt) bool { return a.Status == http.StatusOK })
	switch {
	case slices.ContainsFunc(c.sent("renew"), confirmed):
		return ruleCountFromSend, "Your client counts the TTL from the response to a renewal. " + why
	case len(grants) > 1:
		return ruleFirstAttempt, "Your client counts the TTL from the retry of the acquire, or from the response to it. The retry only returned the grant that the first attempt had made, and did not restart the TTL. Read the clock once, before the first attempt."
	}
	return ruleCountFromSend, "Your client counts the TTL from the response to the acquire. " + why
}

// lateDeadline explains a client that gave up the lease after its deadline, but before bob had it.
func (c failedCase) lateDeadline() (int, string) {
	const margin = "The lease must be lost at 95% of the TTL, because the server's clock may run faster than yours."
	if c.Scenario.Name == "cut-off" {
		return ruleClock, "Alice still believed in the lease after the deadline. Your client leaves no margin, or its state changes only when a timer fires or a request ends. " + margin
	}
	rule, explanation := c.countsTooLate()
	return rule, "Alice still believed in the lease after the deadline. " + explanation + " If you already do that, check your margin. " + margin
}

func (c failedCase) wrongState() (int, string) {
	state, _ := c.reply("state")
	if slices.ContainsFunc(c.calls, func(call conformance.Call) bool { return call.Op == "release" || call.Op == "close" }) {
		return ruleRelease, fmt.Sprintf("The program released the lease, but the state is %s. Set it to released at the beginning of release, and let nothing change it afterwards.", state.State)
	}
	return ruleClock, fmt.Sprintf("The lease ended although the program did not release it, so its state must be lost, not %s.", state.State)
}
