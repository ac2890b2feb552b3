package fencedstore

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
)

// file is the model of one file in the store. Its methods send requests, and fail the trial with the
// given hint if a response differs from the model.
type file struct {
	t    *trial
	name string

	exists  bool   // whether a write has been accepted
	highest uint64 // the token of the last accepted write
	value   string // the value of the last accepted write

	rule  int      // if not 0, the rule that a lost token or value breaks
	story []string // see setAside
}

// newFile begins a new story about a file that no request has named yet.
func (t *trial) newFile() *file {
	t.forget()
	t.files++
	return &file{t: t, name: fmt.Sprintf("draft%d", t.files)}
}

// newFileAt is like newFile, but writes the file with a token, unless the token is 0.
func (t *trial) newFileAt(token uint64) *file {
	f := t.newFile()
	if token != 0 {
		f.write(token, "page 1", firstWrite)
	}
	return f
}

// newWrite returns a write without sending it. A stale write is from alice, and any other from bob.
func (f *file) newWrite(token uint64, value string) write {
	if token < f.highest {
		return write{"alice", f.name, token, value}
	}
	return write{"bob", f.name, token, value}
}

// record applies a write to the model, unless the write is stale.
func (f *file) record(w write) {
	if w.token >= f.highest {
		f.exists, f.highest, f.value = true, w.token, w.value
	}
}

// matches reports whether r is the right response to a read.
func (f *file) matches(r response) bool {
	if !f.exists {
		return r.status == http.StatusNotFound
	}
	return r.status == http.StatusOK && r.body == f.value
}

// write sends a write, and reports whether it was accepted.
func (f *file) write(token uint64, value, hint string) bool {
	w := f.newWrite(token, value)
	if token < f.highest {
		f.t.mustReject(w, cmp.Or(f.rule, ruleReject), hint)
		return false
	}
	f.t.mustAccept(w, hint)
	f.record(w)
	return true
}

// writeInvalid sends a write whose token is not a number.
func (f *file) writeInvalid(token string) {
	what := fmt.Sprintf("a client writes to %q with the token %q", f.name, token)
	r := f.t.await(f.t.send(putRequest(f.name, token, "an invalid page")), what)
	f.t.note("%s → %s", what, r)
	if r.status != http.StatusBadRequest {
		f.t.fail(ruleInterface, "A write without a valid token must get the status 400. Otherwise a client could bypass the fence by omitting its token.",
			"Check that the header consists of one or more digits. Many functions that parse numbers accept more than that.")
	}
}

func (f *file) checkValue(rule int, hint string) {
	if f.exists {
		f.t.mustRead(f.name, f.value, cmp.Or(f.rule, rule), hint)
	} else if !f.matches(f.t.read(f.name)) {
		f.t.fail(ruleInterface, "Reading a file that was never written must return the status 404.", hint)
	}
}

// checkFence sends the highest token that the store must reject.
func (f *file) checkFence(hint string) {
	if f.highest > 0 {
		f.write(f.highest-1, "an old page", hint)
	}
}

// check checks the token before the value, because a read might load the token.
func (f *file) check(hint string) {
	f.checkFence(hint)
	f.checkValue(ruleInterface, hint)
}

// writeAndCheck sends a write and checks its effect. If hint is empty, the symptom selects the hint.
func (f *file) writeAndCheck(token uint64, value, hint string) {
	if f.write(token, value, cmp.Or(hint, "Compare the token with the highest token that was accepted for this file, and reject only a lower token.")) {
		f.checkFence(cmp.Or(hint, "The store does not remember the token of every write that it accepts."))
		f.checkValue(ruleInterface, cmp.Or(hint, "The store acknowledged a write, but did not store exactly its value."))
		return
	}
	f.checkFence(cmp.Or(hint, rejectedWrite))
	f.checkValue(ruleReject, cmp.Or(hint, rejectedWrite))
}

// setAside saves the current story, so that resume can omit the requests for other files.
func (f *file) setAside() { f.story = slices.Clip(f.t.story) }

// resume continues the saved story with a line that says what has happened in the meantime.
func (f *file) resume(meanwhile string) {
	if !f.t.job.Verbose {
		f.t.story = append(f.story, meanwhile)
	}
}
