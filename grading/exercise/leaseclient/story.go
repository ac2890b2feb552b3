package leaseclient

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"leasehold/client/conformance"
)

// A story that is too long keeps its beginning and its end.
const maxStoryLines, firstLines = 11, 3

type line struct {
	at   time.Duration
	text string
}

// story returns the events that led to the failure. The student's client is alice, and the rival
// is bob. Times count from the call to acquire.
func (c failedCase) story() []string {
	if c.acquire.Op == "" {
		return nil // the program did not start
	}
	lines := slices.Concat(c.callLines(), c.attemptLines(), c.incidentLines(), c.replyLines(), c.deadlineLines())
	slices.SortStableFunc(lines, func(a, b line) int { return cmp.Compare(a.at, b.at) })
	var all []string
	for _, l := range lines {
		when := "before"
		if l.at >= c.acquire.At {
			when = seconds(l.at - c.acquire.At)
		}
		all = append(all, fmt.Sprintf("%6s  %s", when, l.text))
	}
	if extra := len(all) - maxStoryLines; extra > 0 {
		all = slices.Replace(all, firstLines, firstLines+extra+1, fmt.Sprintf("%6s  (%d more events)", "", extra+1))
	}
	return all
}

func (c failedCase) callLines() (lines []line) {
	for _, call := range c.calls {
		switch call.Op {
		case "acquire":
			lines = append(lines, line{call.At, fmt.Sprintf("alice calls acquire for %q with a TTL of %g s", call.Lease, call.TTL.Seconds())})
		case "release":
			lines = append(lines, line{call.At, "alice calls release"})
		case "close":
			lines = append(lines, line{call.At, "alice's program shuts down, and calls release for each of its leases"})
		}
	}
	if call := c.lastCall(); c.Violation == conformance.Hangs && call.Op == "state" {
		lines = append(lines, line{call.At, "alice reads the state, and the call never returns"})
	} else if c.Violation == conformance.StateBlocks {
		lines = append(lines, line{c.slowestState().Call.At, "alice reads the state, and the call blocks"})
	}
	return lines
}

// attemptLines has one line for each run of similar attempts. It omits the redirects that the
// client followed, and an acquire that simply succeeded.
func (c failedCase) attemptLines() (lines []line) {
	var attempts []conformance.Attempt
	for i, a := range c.attempts {
		followed := redirected(a) && slices.ContainsFunc(c.attempts[i+1:], func(next conformance.Attempt) bool {
			return next.Op == a.Op && !redirected(next)
		})
		if !followed {
			attempts = append(attempts, a)
		}
	}
	_, acquired := c.reply("acquired")
	_, misstated := c.misstated()
	if acquired && len(attempts) > 0 && confirmed(attempts[0]) && attempts[0].Delay == 0 && !misstated && c.Violation != conformance.ReusedRequestID {
		attempts = attempts[1:]
	}
	rule, _ := c.diagnose()
	showIDs := rule == ruleRequestID
	for len(attempts) > 0 {
		n := 1
		for n < len(attempts) && similar(attempts[0], attempts[n]) && (!showIDs || attempts[0].RequestID == attempts[n].RequestID) {
			n++
		}
		lines = append(lines, c.runLine(attempts[:n], showIDs))
		attempts = attempts[n:]
	}
	return lines
}

func similar(a, b conformance.Attempt) bool {
	return a.Op == b.Op && a.Status == b.Status && a.Answered == b.Answered && a.Lost == b.Lost && a.Delay == b.Delay &&
		a.Broken == b.Broken && a.Forgery.Status == b.Forgery.Status
}

var nouns = map[string]string{"acquire": "acquire", "renew": "renewal", "release": "release", "": "unknown request"}

// runLine describes a run of similar attempts.
func (c failedCase) runLine(run []conformance.Attempt, showID bool) line {
	first, final := run[0], run[len(run)-1]
	noun := cmp.Or(nouns[first.Op], "request")
	if len(run) > 1 && confirmed(first) {
		return line{final.Sent, fmt.Sprintf("alice sends the last of %d %ss that are confirmed", len(run), noun)}
	}
	var nodes []string
	for _, a := range run {
		if !slices.Contains(nodes, a.Node) {
			nodes = append(nodes, a.Node)
		}
	}
	text := fmt.Sprintf("alice's %s", noun)
	_, misstated := c.misstated()
	switch {
	case first.Status == http.StatusBadRequest || first.Op == "acquire" && misstated:
		text += " " + first.Body
	case first.Op == "acquire" && showID:
		text += fmt.Sprintf(" (request_id %q)", first.RequestID)
	}
	text += " goes to " + strings.Join(nodes, ", ")
	if len(run) > 1 {
		text += fmt.Sprintf(" (%d attempts until %s)", len(run), seconds(final.Sent-c.acquire.At))
	}
	return line{first.Sent, text + ": " + c.outcome(first)}
}

func (c failedCase) outcome(a conformance.Attempt) string {
	status := cmp.Or(a.Forgery.Status, a.Status)
	result := fmt.Sprintf("%d %s", status, http.StatusText(status))
	answered := a.Answered || a.Forgery.Status != 0
	switch {
	case a.Forgery.Status == http.StatusOK:
		body, _, _ := strings.Cut(a.Forgery.Body, `,"ttl_ms"`) // the client has no use for the other fields
		if body != a.Forgery.Body {
			body += "}"
		}
		return "another server responds 200 with " + cmp.Or(body, "an empty body")
	case a.Lost && a.Status != 0:
		return result + ", but the response is lost"
	case a.Broken:
		return "the connection breaks"
	case a.Delay > 0 && answered:
		return fmt.Sprintf("%s, but the response takes %s to arrive", result, seconds(a.Delay))
	case answered:
		return result
	case a.Status != 0:
		return fmt.Sprintf("%s, but the response is slow, and alice stops waiting after %s", result, seconds(c.waited(a)))
	case a.Ended == 0:
		return "no response, and alice is still waiting at the end"
	}
	return "no response for " + seconds(c.waited(a))
}

func (c failedCase) incidentLines() (lines []line) {
	for _, i := range c.incidents {
		var text string
		switch i.Kind {
		case conformance.CutOff:
			text = "the network cuts alice off from all nodes"
		case conformance.Healed:
			text = "the network works again"
		case conformance.NodeKilled:
			text = i.Node + " crashes"
		case conformance.NodePaused:
			text = i.Node + " is paused: it accepts connections, but never responds"
		case conformance.NewLeader:
			text = i.Node + " is the new leader"
		case conformance.ClientPaused:
			text = "alice's process is paused"
		case conformance.ClientResumed:
			text = "alice's process resumes"
		case conformance.ClientRestarted:
			text = "alice's program is restarted, and calls acquire again"
		case conformance.Revoked:
			text = fmt.Sprintf("an operator revokes the lease (token %d)", i.Token)
		case conformance.RivalGranted:
			text = fmt.Sprintf("the cluster grants the lease to bob, with token %d", i.Token)
		case conformance.PortsClosed:
			text = "all nodes begin to refuse new connections"
		case conformance.OthersFail:
			text = "alice's attempts to " + i.Op + " another lease begin to fail"
		case conformance.InputClosed:
			text = "alice's main function returns"
		}
		lines = append(lines, line{i.At, text})
	}
	return lines
}

func (c failedCase) replyLines() (lines []line) {
	state, hasState := c.decisiveState()
	for _, r := range c.replies {
		var text string
		switch {
		case r.Type == "acquired":
			text = fmt.Sprintf("acquire returns the lease, with token %d", r.Token)
		case r.Type == "done":
			text = "release returns without an error"
		case r.Type == "error" && r.Error == "NotAcquired":
			text = fmt.Sprintf("the call fails with NotAcquired (code %q, holder %q)", r.Code, r.Holder)
		case r.Type == "error":
			text = fmt.Sprintf("the call fails with %s: %q", r.Error, shorten(r.Message))
		case r.Type == "lost":
			text = fmt.Sprintf("alice reports the loss: %q", shorten(r.Message))
		case hasState && r == state:
			text = "alice says that her lease is " + r.State
		default:
			continue
		}
		lines = append(lines, line{r.At, text})
	}
	return lines
}

// shorten keeps the beginning of a message that the student's client has written.
func shorten(message string) string {
	const limit = 140 // enough for the detail of a refusal
	if runes := []rune(message); len(runes) > limit {
		return string(runes[:limit]) + "…"
	}
	return message
}

// decisiveState returns the reading of the state that shows the violation, if one does.
func (c failedCase) decisiveState() (conformance.Reply, bool) {
	switch c.Violation {
	case conformance.NoMargin:
		return last(c.replies, func(r conformance.Reply) bool { return r.State == "held" || r.State == "uncertain" })
	case conformance.NotUncertain:
		return last(c.replies, func(r conformance.Reply) bool { return r.State == "held" })
	case conformance.StateBlocks:
		return c.slowestState(), true
	case conformance.GaveUp:
		if _, reported := c.reply("lost"); reported {
			return conformance.Reply{}, false
		}
	case conformance.CallFailed, conformance.NotReleased, conformance.KeepsRunning, conformance.Hangs, conformance.Crashed, conformance.ReusedRequestID:
		return conformance.Reply{}, false
	}
	return c.reply("state")
}

// deadlineLines marks the deadline that a correct client would have, if the failure concerns it.
func (c failedCase) deadlineLines() []line {
	if c.Scenario.Name == "late-confirmation" { // the confirmation must not move the deadline
		return []line{{c.acquire.At + c.validity(), "the deadline passes: 95% of the TTL since the acquire"}}
	}
	start, ok := c.start()
	switch c.Violation {
	case conformance.TwoHolders, conformance.NoMargin, conformance.Expired, conformance.SilentLoss, conformance.GaveUp:
		if deadline := start + c.validity(); ok && deadline <= c.Took {
			return []line{{deadline, fmt.Sprintf("the deadline passes: 95%% of the TTL since the request at %s", seconds(start-c.acquire.At))}}
		}
	}
	return nil
}
