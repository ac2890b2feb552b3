// Package fencedstore checks exercise 1, an HTTP store that rejects stale fencing tokens. The check
// plays two holders, alice and bob. Start reading at [Exercise].
package fencedstore

import (
	"net/http"

	"leasehold/cli/internal/exercise"
)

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

const firstWrite = "This is the first write to the file. If no token has been accepted for a file yet, every token is valid."

// handOver lets alice write with token 4, and bob with token 7.
func handOver(t *trial) {
	t.note("alice gets the lease with token 4")
	t.mustAccept(write{"alice", report, 4, "page 1"}, firstWrite)
	t.note("alice is paused, her lease expires, and bob gets the lease with token 7")
	t.mustAccept(write{"bob", report, 7, "pages 1 to 9"}, "The store rejected the write of the new holder, whose token is higher than every token before. Check the direction of your comparison.")
}

func lateWrite(t *trial) {
	handOver(t)
	t.mustRead(report, "pages 1 to 9", ruleInterface, "The store acknowledged bob's write, but does not return exactly his value. If you save the token in the same file as the value, remove it before you return the value.")
	t.note("alice resumes, and still believes that she holds the lease")
	late := write{"alice", report, 4, "pages 1 to 2"}
	t.mustReject(late, ruleReject, "The store accepted token 4 after it had accepted token 7, so alice has overwritten bob's work. Remember the highest token that you have accepted for each file, and reject a write with a lower token.")
	t.mustRead(report, "pages 1 to 9", ruleReject, "The store responded with 412, but changed the value anyway. Check the token before you write.")
	t.mustReject(late, ruleReject, "The store rejected alice's write, but accepted it when she sent it again. The rejected write has lowered the token that the store remembers. Remember a token only if you accept it.")
}

func tokens(t *trial) {
	t.note("alice gets the lease with token 9")
	t.mustAccept(write{"alice", report, 9, "page 1"}, firstWrite)
	t.mustAccept(write{"alice", report, 9, "pages 1 to 2"}, "The store rejects a token that equals its highest token. A token identifies a grant, not a write: the holder uses the same token for as long as it holds the lease. Only a lower token is stale.")
	t.mustRead(report, "pages 1 to 2", ruleInterface, "The store acknowledged the second write with the same token, but did not store it.")
	t.note("bob gets the lease with token 10")
	t.mustAccept(write{"bob", report, 10, "pages 1 to 9"}, `The store accepts 7 after 4, but not 10 after 9, so it probably compares tokens as text, where "10" sorts before "9". Compare them as numbers.`)

	t.forget()
	const large = 1<<53 - 1
	const tooSmall = "Tokens are log indexes, and they can be very large. The store probably keeps them in a type that is too small; use an integer of 64 bits."
	t.mustAccept(write{"bob", report, 1<<32 + 5, "pages 1 to 20"}, tooSmall)
	t.mustAccept(write{"bob", report, large, "pages 1 to 30"}, tooSmall)
	t.mustReject(write{"alice", report, large - 1, "pages 1 to 3"}, ruleReject, tooSmall)

	for _, token := range []string{"", "seven", "12abc", "-1"} {
		t.forget()
		r := t.await(t.send(putRequest("other", token, "page 1")), "a write with an invalid token")
		t.note("a client writes with the token %q → %s", token, r)
		if r.status != http.StatusBadRequest {
			t.fail(ruleInterface, "A write without a valid token must get the status 400. Otherwise a client could bypass the fence by omitting its token.", "")
		}
	}
}

func files(t *trial) {
	t.note("alice holds the lease of %q with token 4, and bob holds the lease of %q with token 7", "invoices", report)
	t.mustAccept(write{"bob", report, 7, "page 1"}, firstWrite)
	t.mustAccept(write{"alice", "invoices", 4, "invoice 1"}, "Alice holds the lease of her file, but the store rejected her write because of bob's token for another file. It keeps one highest token for all files, but needs one for each file.")
	t.mustRead(report, "page 1", ruleInterface, "A write to one file has changed another file.")
	t.mustReject(write{"carol", report, 5, "an old page"}, ruleReject, "The store forgot token 7 when another file was written. It keeps one token for all files, but needs one for each file.")

	for _, name := range []string{"report-token", "token-report", "tokens", "report-meta"} {
		t.forget()
		t.note("only %q and %q have been written", report, "invoices")
		if r := t.read(name); r.status != http.StatusNotFound {
			t.fail(ruleInterface, "Reading a file that was never written must return the status 404.",
				"If the store keeps tokens in files of their own, give those files names that a client cannot use, such as names with a dot.")
		}
	}

	for _, value := range []string{"line 1\n\n12 line 3:\r\n", "\x00\xff\x80", ""} {
		t.forget()
		t.mustAccept(write{"bob", report, 7, value}, "A value can be any sequence of bytes.")
		t.mustRead(report, value, ruleInterface, "The store changed the value. A value can be any sequence of bytes: it may be empty, be invalid as text, or contain the character that you use as a separator.")
	}
}

func restart(t *trial) {
	handOver(t)
	t.restart("the store is killed with kill -9, and started again with the same directory")
	// The write comes before any read, because a read might load the token.
	t.mustReject(write{"alice", report, 4, "pages 1 to 2"}, ruleDurable, "The store rejects this write before a restart, but not after it. It keeps the highest token only in memory, or does not load it from the disk. Save the token before you respond, and load it before you compare.")
	t.mustRead(report, "pages 1 to 9", ruleDurable, "The store has lost a write that it had acknowledged. Save the value in the directory before you respond.")
	t.mustAccept(write{"bob", report, 7, "pages 1 to 10"}, "After the restart, the store rejects the current holder. It has loaded a different token than it saved.")
}
