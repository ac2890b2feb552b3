// Package fencedstore checks exercise 1, an HTTP store that rejects stale fencing tokens. The check
// plays two holders, alice and bob. Start reading at [Exercise].
package fencedstore

import "leasehold/grading/exercise"

// The numbers of the rules.
const (
	ruleInterface = iota + 1
	ruleReject
	ruleAccept
	ruleAtomic
	ruleDurable
)

// Exercise is exercise 1.
var Exercise = exercise.Exercise{
	Number: 1, Name: "1-fenced-store", Title: "A fenced store",
	Rules: []string{
		"Follow the interface: return exactly the value of the last accepted write, and the statuses in the table.",
		"Reject a write whose token is lower than a token that was accepted for the same file. A rejected write changes nothing.",
		"Accept every other write, including one whose token equals the highest accepted token.",
		"Checking the token and writing the value must be one atomic step.",
		"A crash must not lose an acknowledged write, or let the store accept a token that is lower than the token of its current value.",
	},
	Prepare: exercise.Build,
	Stages: []exercise.Stage{
		stage("late-write", "the late write of a paused holder is rejected", lateWrite),
		stage("tokens", "equal and higher tokens are accepted", tokens),
		stage("files", "each file has its own highest token", files),
		stage("concurrent", "a stale write never overtakes a newer write", concurrent),
		stage("restart", "values and tokens survive kill -9", restart),
		stage("crash", "a crash in the middle of a write is harmless", crash),
	},
}

const report = "report"

func lateWrite(t *trial) {
	t.note("alice gets the lease with token 4")
	t.mustAccept(write{"alice", report, 4, "page 1"}, firstWrite)
	t.note("alice is paused, her lease expires, and bob gets the lease with token 7")
	t.mustAccept(write{"bob", report, 7, "pages 1 to 9"}, "The store rejected the write of the new holder, whose token is higher than every token before. Check the direction of your comparison.")
	t.mustRead(report, "pages 1 to 9", ruleInterface, "The store acknowledged bob's write, but does not return exactly his value. If you save the token in the same file as the value, remove it before you return the value.")
	t.note("alice resumes, and still believes that she holds the lease")
	late := write{"alice", report, 4, "pages 1 to 2"}
	t.mustReject(late, ruleReject, "The store accepted token 4 after it had accepted token 7, so alice has overwritten bob's work. Remember the highest token that you have accepted for each file, and reject a write with a lower token.")
	t.mustRead(report, "pages 1 to 9", ruleReject, "The store responded with 412, but changed the value anyway. Check the token before you write.")
	t.mustReject(late, ruleReject, "The store rejected alice's write, but accepted it when she sent it again. The rejected write has lowered the token that the store remembers. Remember a token only if you accept it.")
}

// tokens uses a single file, so that a store that confuses files fails only in the next stage.
func tokens(t *trial) {
	f := &file{t: t, name: report}
	f.write(1, "page 1", firstWrite)
	f.write(1, "pages 1 to 2", "The store rejects a token that equals its highest token. A token identifies a grant, not a write: the holder uses the same token for as long as it holds the lease. Only a lower token is stale.")
	f.checkValue(ruleInterface, "The store acknowledged the second write with the same token, but did not store it.")
	summarize := func() {
		t.forget()
		t.note("the last accepted write to %q was %s with token %d", f.name, quote(f.value), f.highest)
	}
	for i, next := range risingTokens {
		summarize()
		f.writeAndCheck(next.token, "pages 1 to 3", next.hint)
		f.writeAndCheck(next.token, "pages 1 to 4", next.hint)
		for _, earlier := range risingTokens[:i] {
			summarize()
			f.writeAndCheck(earlier.token, "a late page", next.hint)
		}
	}
	summarize()
	f.writeAndCheck(0, "a late page", zeroToken)
	for _, token := range invalidTokens {
		summarize()
		f.writeInvalid(token)
		f.check(invalidWrite)
	}
}
