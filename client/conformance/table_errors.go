package conformance

import (
	"slices"
	"time"
)

// This file has the table of the errors that a call must report when its time runs out.

// briefTimeout is the client's timeout. Each row takes that long.
const briefTimeout = time.Second

// failedCalls has one row for each sequence of results.
func failedCalls(op string) func(*table) {
	return func(t *table) {
		t.disableKeepAlives()
		t.open(briefTimeout)
		// No row has consecutive redirects, because a client may treat the second as an unknown result.
		sequences := [][]rule{
			{}, {silence}, {t.redirect}, {t.redirect, silence}, {broken, t.redirect}, {unavailable, broken, unavailable},
		}
		for _, result := range promptFailures {
			sequences = append(sequences, []rule{result})
		}
		for _, results := range sequences {
			for attempt := 1; !t.mustGiveUp(op, results); attempt++ {
				if attempt == maxAttempts {
					t.missf("the requests took too long for a client with a timeout of %v", briefTimeout)
					return
				}
			}
		}
	}
}

// mustGiveUp checks one row, unless the machine is too slow for the brief timeout.
func (t *table) mustGiveUp(op string, results []rule) (measured bool) {
	c := call{subject: subject{op, t.newName()}}
	if op == "release" {
		r := t.driver.next(t.driver.acquire(c.name, longTTL, 0))
		if r.Type != "acquired" {
			return false
		}
		c.grant = t.driver.grantOf(r)
	}
	id := t.beginFailing(c, results)
	r := t.finish(c, id)
	called := t.driver.calls[id-1].At
	t.require(r.at-called < briefTimeout+lateness, LateReturn)
	if sent := t.attempts(c.subject); len(sent) > 0 || len(results) == 0 {
		measured = t.mustFitAttempts(r, sent, called)
	}
	t.openPorts()
	return measured
}

// mustFitAttempts checks an error against the attempts that were made, and not against the row,
// because a client with long pauses may not get to the end of a sequence.
func (t *table) mustFitAttempts(failure reply, sent []request, called time.Duration) (measured bool) {
	mayHaveTimedOut := func(r request) bool { return r.ended == 0 || r.ended-called > briefTimeout/5 }
	want := "Unavailable"
	if slices.ContainsFunc(sent, mayHaveTakenEffect) {
		want = "OutcomeUnknown"
	} else if failure.Error == "OutcomeUnknown" && slices.ContainsFunc(sent, mayHaveTimedOut) {
		return false
	}
	t.require(failure.Error == want, WrongError)
	return true
}

// beginFailing begins a call whose attempts get the results, and then no connection. No other ending
// has a certain outcome, because the client's timeout may cut off its last attempt. The ports close
// while the client waits for the last result, so that no connection is accepted and then broken.
func (t *table) beginFailing(c call, results []rule) (id int) {
	if len(results) == 0 {
		t.closePorts(c)
		return t.begin(c)
	}
	gate := make(chan struct{})
	defer close(gate)
	next := 0
	t.intercept(c.subject, func(r request) fate {
		if next == len(results)-1 {
			return gated(results[next], gate)(r)
		}
		next++
		return results[next-1](r)
	})
	id = t.begin(c)
	t.poll(briefTimeout, func() bool { return len(t.attempts(c.subject)) >= len(results) })
	t.closePorts(c)
	return id
}
