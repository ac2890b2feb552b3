package leaseclient

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"leasehold/client/conformance"
)

// observation says what the scenario has seen, without naming the cause.
func (c failedCase) observation() string {
	if c.Violation == "" {
		return c.Failure // a driver that the student has written does not follow the protocol
	}
	return strings.ToUpper(string(c.Violation[:1])) + string(c.Violation[1:]) + "."
}

// diagnose returns the rule that the client has broken, and the hint: an explanation that names the
// likely mistake. If the evidence fits several mistakes, the explanation names them all.
func (c failedCase) diagnose() (rule int, explanation string) {
	if explanation, ok := c.misstated(); ok {
		return ruleAcquire, explanation
	}
	if rule, explanation, ok := c.releasedAgain(); ok {
		return rule, explanation
	}
	if rule, explanation := c.failedRow(); explanation != "" {
		return rule, explanation
	}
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
	case conformance.ReusedRequestID:
		return ruleRequestID, "Your request IDs start again when the program restarts, as the values of a counter do. A program that keeps its holder name would then get 410, because the server takes the new acquire for a retry of the old one. Use a random ID: uuid.uuid4().hex in Python, or rand.Text() from crypto/rand in Go."
	case conformance.LateRetry:
		return ruleGiveUp, "Your client sent an acquire after the call had already failed. Nobody would use or release that grant, so end all retries before you return."
	case conformance.LateReturn:
		return ruleGiveUp, "The call continued after the client's timeout had passed. Compute the end of the call once, from the timeout that the client was created with, and let no attempt and no pause last beyond it."
	case conformance.RenewsSlowly:
		return ruleRenew, fmt.Sprintf("The first renewal was due after %s, and a later renewal leaves too little time for retries. Wait for a third of this lease's own TTL; the client's other leases may have other TTLs.", seconds(c.acquire.TTL/3))
	case conformance.RenewsReleased:
		return ruleRelease, "Your client sent a renewal long after the release. If the release had been lost, that renewal would keep the lease from bob for another TTL. Check the state after each wait, before you renew."
	case conformance.EarlyUncertain:
		return ruleClock, "The lease must be held until half of the TTL has passed, even if a renewal is due or has failed. Compute the state only from the time since the last confirmed request."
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
	case conformance.ExtraLoss:
		return c.extraLoss()
	case conformance.StateBlocks:
		r := c.slowestState()
		return ruleClock, fmt.Sprintf("Reading the state took %s, and never returned while a renewal was in flight, so the program cannot learn in time that its lease is uncertain. %s", seconds(r.At-r.Call.At), lockDuringRequest)
	case conformance.NoReason:
		return ruleGone, `Your client reported the loss without the server's reason. Pass the "detail" of the 410 response to the callback, so that the user learns why the lease has ended.`
	case conformance.BlocksRival:
		return ruleRenew, "Bob waited for 20 s, but alice's lease did not expire. Your client asks for a longer TTL than it was given, or something keeps renewing a lease that has ended."
	}
	return 0, ""
}

const lockDuringRequest = "Your client probably holds the lease's lock during a request. Copy the fields that you need, unlock, send the request, and lock again to record the result."

func (c failedCase) hangs() (int, string) {
	op := c.lastCall().Op
	if op == "close" {
		op = "release"
	}
	attempts := c.sent(op)
	_, outage := c.incident(conformance.PortsClosed)
	switch {
	case op == "state" && slices.ContainsFunc(c.attempts, func(a conformance.Attempt) bool { return a.Ended == 0 || a.Ended > (c.lastCall().At+c.Took)/2 }):
		return ruleClock, "Reading the state did not return within 20 s, while your client was sending requests or waiting for a response. " + lockDuringRequest
	case op == "state":
		return 0, "Reading the state did not return within 20 s, and no request was in flight, so this is probably a deadlock. Look for a lock that is taken twice, for example by calling the state method while you hold the lock. A missing unlock, or a sleep while you hold the lock, has the same effect."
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
	case c.Scenario.Name == "no-server" || outage:
		return ruleGiveUp, fmt.Sprintf("All nodes refused connections, and the %s did not return within 20 s. Stop retrying when the client's timeout has passed since the call began.", op)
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
	case op == "acquire" && responded(final, http.StatusConflict) && len(filter(attempts, func(a conformance.Attempt) bool { return !redirected(a) })) > 1:
		return c.badRequestID()
	case op == "acquire" && responded(final, http.StatusConflict):
		return rule, "The leader refused the acquire with 409, although the program had released this lease or never held it. Check that your client sends each release, and no acquire that the program did not ask for."
	case op == "release" && responded(final, http.StatusGone):
		return ruleRelease, "The leader responded to the release with 410, so it knows no such grant. Send the name and the token that the acquire returned."
	case slices.ContainsFunc(attempts, confirmed):
		return rule, fmt.Sprintf("The leader confirmed the %s, but your client reported an error. Check how it decides whether a 200 fits the request: an acquire accepts any token above 0, and the response to a release has no holder.", op)
	case responded(final, http.StatusNotFound) || responded(final, http.StatusMethodNotAllowed):
		return rule, fmt.Sprintf("A node responded to the %s with %d. Send a POST request to http://HOST:PORT/v1/%[1]s.", op, final.Status)
	case c.Scenario.Name == "slow-acquire":
		return ruleGiveUp, "Your client stopped waiting for a slow response, and the call failed. Wait for at least half a second. After a timeout, either retry or report OutcomeUnknown, because the attempt may have taken effect."
	}
	return ruleRetry, fmt.Sprintf("No attempt of the %s was confirmed, and your client stopped trying. Send the same request again, to the next node, until the client's timeout has passed. That is safe even if the first attempt took effect, because the server recognizes the retry.", op)
}

func (c failedCase) nothingSent(op string, rule int) (int, string) {
	if len(c.sent("")) > 0 {
		return rule, fmt.Sprintf("Your client sent a request to a path that is not one of the three calls. The URL must be http://HOST:PORT/v1/%s.", op)
	}
	if r, _ := c.reply("error"); strings.Contains(r.Message, "not written yet") {
		return rule, fmt.Sprintf("No node received the %s. Begin with the TODO in the %[1]s method of client.go or client.py: use the function in api.go or api.py to post the request to http://HOST:PORT/v1/%[1]s, where HOST:PORT is one of the client's servers.", op)
	}
	return rule, fmt.Sprintf("No node received the %s of %q. Either your client did not send it, or the name or the URL is wrong. The URL must be http://HOST:PORT/v1/%[1]s, and the client's servers are only HOST:PORT, without http://. Print the error of Post (post in Python), which says why a request was not sent.", op, c.acquire.Lease)
}

func (c failedCase) badRequestID() (int, string) {
	if slices.ContainsFunc(c.sent("acquire"), func(a conformance.Attempt) bool { return a.RequestID == "" }) {
		return ruleRequestID, "Your client sent an acquire without a request_id. The server then cannot recognize a retry, and refuses it because the first attempt already holds the lease. Send a random ID."
	}
	return ruleRequestID, "Your client retried the acquire with a new request_id. The server therefore saw a second, unrelated acquire of a lease that alice's first attempt already holds. Choose the ID once, before the retry loop."
}

func (c failedCase) wrongError() (int, string) {
	if c.lastCall().Op == "release" {
		if explanation, ok := c.malformed("release"); ok {
			return ruleRelease, explanation
		}
		return ruleRelease, "The grant had already ended, so its release must succeed or fail with LeaseLost, but your client reported another error. If the leader responds to a release with 410, nothing is left to release, so do not retry."
	}
	attempts := c.sent("acquire")
	got := func(status int) bool {
		return slices.ContainsFunc(attempts, func(a conformance.Attempt) bool { return responded(a, status) })
	}
	switch {
	case c.Scenario.Name == "no-server":
		return ruleGiveUp, "Every connection was refused, so no attempt can have taken effect, and the error must be Unavailable. Tell a request that was not sent from one that got no response."
	case len(attempts) == 0:
		return c.nothingSent("acquire", ruleAcquire)
	case c.Scenario.Name == "give-up":
		return ruleGiveUp, "The acquire was sent and no response came, so the cluster may have granted the lease, and the error must be OutcomeUnknown. Remember this across attempts: a later attempt that is not sent does not undo an earlier one."
	case got(http.StatusConflict):
		return ruleRefusal, `The leader refused the acquire with 409, so the call must fail with NotAcquired. The error must carry the "code" of the response, and the "holder" inside its "lease" if there is one.`
	case got(http.StatusBadRequest) && strings.Contains(c.acquire.Lease, " "):
		return ruleRefusal, "A name must not contain spaces, so the acquire was refused with 400, and the call must fail with InvalidArgument."
	}
	return c.callFailed() // the client never got the refusal that it should have reported
}

// misstated recognizes an acquire whose body differs from what the program asked for. That explains
// whatever happens to the lease afterwards.
func (c failedCase) misstated() (explanation string, ok bool) {
	for _, a := range c.sent("acquire") {
		var body map[string]json.RawMessage
		if json.Unmarshal([]byte(a.Body), &body) != nil || body["calls"] != nil {
			continue // the body is invalid, shortened or a batch
		}
		if a.Lease == "" {
			return fmt.Sprintf(`The program asked for the lease %q, but the acquire has no "name".`, c.acquire.Lease), true
		}
		sent, want := string(body["ttl_ms"]), strconv.FormatInt(c.acquire.TTL.Milliseconds(), 10)
		if millis, _ := strconv.ParseFloat(sent, 64); millis != float64(c.acquire.TTL.Milliseconds()) { // a node also accepts 2500.0
			return fmt.Sprintf("The program asked for a TTL of %g s, so ttl_ms must be %s, but your client sent %s. The field is a whole number of milliseconds.", c.acquire.TTL.Seconds(), want, cmp.Or(sent, "no ttl_ms")), true
		}
	}
	return "", false
}

// releasedAgain recognizes a release that broke down because the lease had already ended.
func (c failedCase) releasedAgain() (rule int, explanation string, ok bool) {
	outcome, ok := map[conformance.Violation]string{
		conformance.Crashed:    "crashed the program",
		conformance.Hangs:      "did not return within 20 s",
		conformance.CallFailed: "failed",
	}[c.Violation]
	const advice = " Check under the lock whether the lease has already ended, and unlock on that path too. In Go, closing a channel twice panics."
	switch call := c.lastCall(); {
	case !ok || call.Op != "release":
	case c.lostBefore(call):
		return ruleFinal, "The program released a lease that was already lost, and the call " + outcome + "." + advice, true
	case len(c.releases()) > 1:
		return ruleRelease, "The first release succeeded, but the second " + outcome + ". Programs often release a lease again when they shut down." + advice, true
	}
	return 0, "", false
}

// lostBefore reports whether the client had reported the loss before a call.
func (c failedCase) lostBefore(call conformance.Call) bool {
	return slices.ContainsFunc(c.replies, func(r conformance.Reply) bool { return r.Type == "lost" && r.At < call.At })
}

func (c failedCase) extraLoss() (int, string) {
	if len(filter(c.replies, func(r conformance.Reply) bool { return r.Type == "lost" })) > 1 {
		return ruleReportLoss, "Your client called the callback more than once for the same lease. Stop renewing after a loss, and let only one place in your code report it."
	}
	return ruleRelease, "Your client called the callback for a lease that the program had released, so the program would treat finished work as failed. When the renewal loop ends, a timer fires or a renewal gets a 410, call the callback only if the lease was not released."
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
		return ruleClock, "Your state depends on a timer or on the renewal loop, and neither ran while the process was paused. Compare the clock with the deadline, which is 95% of this lease's TTL, in the method that returns the state."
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
	if releases := c.releases(); len(releases) > 0 {
		if c.lostBefore(releases[0]) {
			return ruleFinal, fmt.Sprintf("The lease was already lost when the program called release, and the state then became %s. That hides from the program that its work was not protected to the end. Set the state to released only if it is held or uncertain.", state.State)
		}
		return ruleRelease, fmt.Sprintf("The program released the lease, but the state is %s. Set it to released at the beginning of release, whether it is held or uncertain, and let nothing change it afterwards.", state.State)
	}
	return ruleClock, fmt.Sprintf("The lease ended although the program did not release it, so its state must be lost, not %s.", state.State)
}
