package plantedbug

import (
	"bytes"
	"regexp"
	"strings"
)

// If you are solving the exercise, stop reading: this file contains the answers.

// edit replaces whole lines that occur exactly once in a file. They are either only comments, or code
// without its comments.
type edit struct{ file, before, after string }

// bugs holds the edits of each bug. A seed selects a bug by its remainder, so adding or moving a
// bug changes what the seeds of a running course mean.
//
// An edit also removes the comments that would contradict the new code.
var bugs = [][]edit{
	{
		{"lease/apply.go", `	// The original request may hold the lease, be in the queue, or have had a grant that has ended.
`, ""},
		{"lease/apply.go", `	if ended := t.ended.byRequest(c.Name, c.Holder, c.RequestID); ended != nil {
		return r.refuseEnded(e, ended), true
	}
`, ""},
	},
	{
		{"cluster/expiry/propose.go", `		if due := max(d.at, d.notBefore); due > now {
			d.key = due
`, `		if d.notBefore > now {
			d.key = d.notBefore
`},
		{"cluster/expiry/deadline.go", `	// key is the heap's sort key, a lease time. A renewal postpones the deadline without updating
	// key, because reordering the heap would be more expensive. So key may be earlier than the real
	// deadline, but never later. When an outdated key is reached, popDueLocked corrects it.
`, `	// key is the heap's sort key, a lease time.
`},
	},
	{
		{"lease/snapshot.go", `		t.waiters.add(w)
`, `		t.waiters.byPlace.Set(placeKey(w.Name, w.Place), w)
		t.waiters.bytes += w.size()
`},
	},
	{
		{"cluster/expiry/takeover.go", `	if _, freed := k.freed[l.Name]; !freed && hasTimer(l) {
		k.armLocked(l, k.beganAt)
	}
`, `	if _, freed := k.freed[l.Name]; freed || !hasTimer(l) {
		return
	}
	if l.Grant != nil {
		g := *l.Grant
		g.TTL -= time.Duration(k.inherited.Applied.At-g.RenewedAt) * time.Millisecond
		l = &lease.Lease{Name: l.Name, Grant: &g}
	}
	k.armLocked(l, k.beganAt)
`},
		{"cluster/expiry/takeover.go", `// inheritLocked gives an inherited lease its full TTL or lock delay, counted from the call of
// Begin. It does nothing if Observe has already seen the lease end or has restarted its timer.
`, `// inheritLocked sets the deadline of an inherited lease. It does nothing if Observe has already
// seen the lease end or has restarted its timer.
`},
		{"cluster/expiry/takeover.go", `// Deadlines are not replicated, and the clocks of different nodes cannot be compared. A new leader
// therefore does not know how much of a TTL or lock delay has passed. It restarts every timer at
// its full duration, which can make an expiry late but never early.
`, `// Deadlines are not replicated, so a new leader has to set them again.
`},
	},
	{
		{"lease/queue.go", `	for w := range waitersOf(&q.byPlace, name) {
		return w
	}
`, `	for r, w := range q.byRequest {
		if r.name == name {
			return w
		}
	}
`},
	},
	{
		{"cluster/expiry/keeper.go", `	for _, item := range r.Each {
		k.observeLocked(item, now)
	}
`, ""},
	},
	{
		{"lease/register.go", `	switch {
	case c.Token != 0 && c.Token < reg.HighestToken:
		write.Verdict, r.Err, ev.Other = StaleToken, ErrStaleToken, reg.HighestToken
	case c.Lease != "" && t.Get(c.Lease).Live(c.Token) == nil:
`, `	switch {
	case c.Token == 0, c.Lease == "":
	case c.Token < reg.HighestToken:
		write.Verdict, r.Err, ev.Other = StaleToken, ErrStaleToken, reg.HighestToken
	case t.Get(c.Lease).Live(c.Token) == nil:
`},
	},
	{
		{"lease/apply.go", `	if err := l.checkToken(c.Holder, c.Token); err != nil {
		ended := t.ended.byToken(c.Token)
`, `	if l.State() != Held {
		ended := t.ended.byToken(c.Token)
`},
		{"lease/apply.go", `		return t.refuseToken(e, r, refusal{err: err, requester: c.Holder, token: c.Token})
	}
	r = t.end(e, r, Released)
`, `		return t.refuseToken(e, r, refusal{err: ErrLost, requester: c.Holder, token: c.Token})
	}
	r = t.end(e, r, Released)
`},
	},
}

func bugOf(seed uint64) []edit { return bugs[seed%uint64(len(bugs))] }

// apply returns the edited text, and reports whether the edit was possible. An edit of code ignores
// comments, and an edit of a comment is skipped if that comment has been reworded.
func (e edit) apply(text []byte) ([]byte, bool) {
	if strings.HasPrefix(strings.TrimSpace(e.before), "//") {
		return bytes.Replace(text, []byte(e.before), []byte(e.after), 1), true
	}
	const lineEnd, commentLines = `(?: *//.*)?\n`, `(?:\s*//.*\n)*`
	lines := regexp.QuoteMeta(strings.TrimSuffix(e.before, "\n"))
	code := regexp.MustCompile(strings.ReplaceAll(lines, "\n", lineEnd+commentLines) + lineEnd)
	return code.ReplaceAllLiteral(text, []byte(e.after)), len(code.FindAll(text, 2)) == 1
}
