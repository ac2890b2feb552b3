package leaseserver

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"leasehold/torture/history"
)

const (
	long           = time.Hour                              // the TTL of grants that must not expire during an experiment
	minTTL, maxTTL = 100 * time.Millisecond, 24 * time.Hour // the limits of the API
)

// request is a call of the API.
type request struct {
	kind      history.Kind
	Name      string `json:"name"`
	Holder    string `json:"holder"`
	Token     uint64 `json:"token,omitempty"`
	TTLMillis int64  `json:"ttl_ms,omitempty"`
}

func acquire(holder, name string, ttl time.Duration) request {
	return request{kind: history.Acquire, Name: name, Holder: holder, TTLMillis: ttl.Milliseconds()}
}

// renew and release take the response that made the grant.
func renew(g reply) request {
	return request{kind: history.Renew, Name: g.to.Name, Holder: g.Holder, Token: g.Token}
}

func release(g reply) request {
	return request{kind: history.Release, Name: g.to.Name, Holder: g.Holder, Token: g.Token}
}

func get(name string) request { return request{kind: history.Get, Name: name, Holder: "reader"} }

// These functions have the same type as renew and release, so that an experiment can take any request.
func getSame(g reply) request        { return get(g.to.Name) }
func acquireSame(g reply) request    { return acquire("bob", g.to.Name, long) }
func acquireAnother(g reply) request { return acquire(g.Holder, "mail", long) }

func (q request) needsToken() bool { return q.kind == history.Renew || q.kind == history.Release }

func (q request) ttl() time.Duration { return time.Duration(q.TTLMillis) * time.Millisecond }

func (q request) path() string {
	if q.kind == history.Get {
		return "/v1/leases/" + q.Name
	}
	return "/v1/" + string(q.kind)
}

// describe returns the request as a part of a story, such as `renew "jobs" with token 4 at n1`.
func (q request) describe(at string) string {
	text := fmt.Sprintf("%s %q", q.kind, q.Name)
	if q.needsToken() {
		text += fmt.Sprintf(" with token %d", q.Token)
	} else if q.ttl() >= time.Hour && q.ttl()%time.Hour == 0 {
		text += fmt.Sprintf(" for %dh", q.ttl()/time.Hour)
	} else if q.TTLMillis != 0 {
		text += fmt.Sprintf(" for %v", q.ttl())
	}
	return fmt.Sprintf("%s at %s", text, at)
}

// reply is the outcome of a request.
type reply struct {
	to             request
	node           *node
	sent, received time.Time
	status         int // 0 if there was no response
	location       string
	err            error // why there was no response, or why its body is invalid

	State     string `json:"state"`
	Holder    string `json:"holder"`
	Token     uint64 `json:"token"`
	TTLMillis int64  `json:"ttl_ms"`
	Code      string `json:"code"`
	Detail    string `json:"detail"`
}

func (r *reply) decode(response *http.Response, body []byte, err error) {
	if r.err = err; err != nil {
		return
	}
	r.status, r.location = response.StatusCode, response.Header.Get("Location")
	if json.Unmarshal(body, r) != nil {
		r.err = fmt.Errorf("invalid body %.60q", body)
	}
}

func (r reply) ok() bool { return r.status == http.StatusOK && r.err == nil }

// isDecision reports whether r is a success or a refusal. Tokens are positive, so a solution may also
// refuse the token 0 as invalid.
func (r reply) isDecision() bool {
	switch r.status {
	case http.StatusOK, http.StatusConflict, http.StatusGone:
		return r.err == nil
	case http.StatusBadRequest:
		return r.to.needsToken() && r.to.Token == 0
	}
	return false
}

// shows reports whether r describes the grant g.
func (r reply) shows(g reply) bool {
	return r.ok() && r.Holder == g.Holder && r.Token == g.Token && r.TTLMillis == g.TTLMillis
}

func (r reply) isFree() bool { return r.ok() && r.State == "free" }

// deadline returns the earliest time at which the grant that r made or renewed may expire.
func (r reply) deadline() time.Time {
	return r.sent.Add(time.Duration(r.TTLMillis) * time.Millisecond)
}

// outcome returns the response as a part of a story.
func (r reply) outcome() string {
	switch {
	case errors.Is(r.err, context.DeadlineExceeded):
		return "no response"
	case r.status == 0:
		return "the connection fails"
	case r.err != nil:
		return fmt.Sprintf("%d, %v", r.status, r.err)
	case r.status == http.StatusTemporaryRedirect:
		return "307 to " + r.location
	case r.status == http.StatusInternalServerError:
		return "500 " + r.Detail
	case !r.ok():
		return fmt.Sprintf("%d %s", r.status, r.Code)
	case r.isFree():
		return "free"
	case r.to.kind == history.Get:
		return fmt.Sprintf("held by %s with token %d", r.Holder, r.Token)
	case r.to.kind == history.Acquire:
		return fmt.Sprintf("granted with token %d", r.Token)
	}
	return "ok"
}

func newClient() *http.Client {
	return &http.Client{
		// With a connection for each request, a refused connection proves that nothing was sent.
		Transport:     &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// exchange makes an HTTP request, and returns the response with the beginning of its body.
func (t *trial) exchange(method string, n *node, path string, body []byte, timeout time.Duration) (*http.Response, []byte, error) {
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	q, err := http.NewRequestWithContext(ctx, method, "http://"+n.http+path, bytes.NewReader(body))
	if err != nil {
		return nil, nil, err
	}
	response, err := t.client.Do(q)
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	body, err = io.ReadAll(io.LimitReader(response.Body, 1<<20))
	return response, body, err
}

// send sends a request to a node once.
func (t *trial) send(n *node, q request, timeout time.Duration) reply {
	method, body := http.MethodGet, []byte(nil)
	if q.kind != history.Get {
		method = http.MethodPost
		body, _ = json.Marshal(q) // Strings and numbers can always be encoded.
	}
	r := reply{to: q, node: n, sent: time.Now()}
	r.decode(t.exchange(method, n, q.path(), body, timeout))
	r.received = time.Now()
	return r
}

// sendLater sends a request whose response is expected to be delayed.
func (t *trial) sendLater(n *node, q request) <-chan reply {
	t.notef(q.Holder, "sends %s", q.describe(n.name))
	pending := make(chan reply, 1)
	t.tasks.Go(func() { pending <- t.send(n, q, patience) })
	return pending
}

// enqueue is like sendLater, and waits until the request is in the node's log.
func (t *trial) enqueue(n *node, q request) <-chan reply {
	before, pending := t.stats(n).LastIndex, t.sendLater(n, q)
	// A solution may handle one request at a time, so the entry need not appear.
	if !t.within(time.Second/2, func() bool { return t.stats(n).LastIndex > before }) {
		t.excuse()
	}
	return pending
}

// receive waits for the response to sendLater.
func (t *trial) receive(pending <-chan reply) reply {
	r := <-pending
	t.notef(r.to.Holder, "receives from %s: %s", r.node, r.outcome())
	return r
}

// tell adds a request and its response to the story.
func (t *trial) tell(r reply) reply {
	t.notef(r.to.Holder, "%s → %s", r.to.describe(r.node.name), r.outcome())
	return r
}

// ask sends a request to the leader, and returns a success or a refusal. It retries while the leader
// says that it is not ready. Unless it fails, it adds nothing to the story.
func (t *trial) ask(q request) (r reply) {
	t.within(directedTimeout/2, func() bool {
		r = t.send(t.leader, q, patience)
		return r.status != http.StatusServiceUnavailable && r.status != http.StatusTemporaryRedirect
	})
	if r.isDecision() {
		return r
	}
	t.failUnusable(t.tell(r))
	return r
}

// failUnusable explains a response that is neither a success nor a refusal.
func (t *trial) failUnusable(r reply) {
	switch {
	case r.status == http.StatusNotImplemented:
		t.fail(ruleAPI, fmt.Sprintf("The method %s in server.go is not written yet.", r.to.kind),
			"Define a command, pass it to s.raft.Apply, and execute it in Apply in table.go. The README has a hint for each stage.")
	case errors.Is(r.err, context.DeadlineExceeded):
		t.fail(ruleAPI, fmt.Sprintf("%s did not respond within %v.", r.node, patience),
			"Look for a deadlock: a mutex that is locked twice or never unlocked, a method that holds the table's mutex while it waits "+
				"for Raft, or an Apply that waits for Raft or for a channel.")
	case r.status == 0:
		t.idle(time.Second) // If the node is crashing, this reports the crash.
		t.failWithOutput(r.node, fmt.Sprintf("%s closed the connection without a response. Go's HTTP server does that when a handler panics.", r.node), "")
	}
	t.retry = r.status == http.StatusGatewayTimeout // The solution's own timeout may have expired during a stall.
	t.fail(ruleAPI, fmt.Sprintf("%s is the leader and can reach a majority, so it must accept or refuse the request, but it responded: %s.", r.node, r.outcome()), "")
}

// excuseTimeout accepts that a solution has given up on a request that the network delayed.
func (t *trial) excuseTimeout(r reply) {
	if r.status != http.StatusServiceUnavailable && r.status != http.StatusGatewayTimeout {
		t.failUnusable(r)
	}
	t.excuse()
}

// do is like ask, and adds the request to the story.
func (t *trial) do(q request) reply { return t.tell(t.ask(q)) }

// grant acquires a lease that is free.
func (t *trial) grant(holder, name string, ttl time.Duration) reply {
	return t.checkGrant(t.ask(acquire(holder, name, ttl)), true)
}

// writeSpare acquires a lease that is of no other use. Afterwards the leader has applied all earlier
// entries, so the experiment can trust a get even before the student has reached the stage "reads".
func (t *trial) writeSpare() {
	t.spares++
	t.checkGrant(t.ask(acquire("carol", fmt.Sprint("spare-", t.spares), long)), t.job.Verbose)
}

// writeSpareWithAnyToken is like writeSpare, for a leader that may have lost a grant. If the tokens
// come from a counter, the next token is then too low, but that is only a consequence.
func (t *trial) writeSpareWithAnyToken() {
	t.highest = reply{}
	t.writeSpare()
}

// checkGrant checks the response to an acquire of a free lease. The response is added to the story
// if it matters for the experiment or is wrong.
func (t *trial) checkGrant(r reply, matters bool) reply {
	complete := r.Holder == r.to.Holder && r.TTLMillis == r.to.TTLMillis && r.Token > 0
	if matters || !r.ok() || !complete || r.Token <= t.highest.Token {
		t.tell(r)
	}
	switch {
	case !r.ok():
		t.fail(ruleOneHolder, fmt.Sprintf("The lease %q was free, but the acquire was refused.", r.to.Name),
			"Only a current grant of a lease with exactly this name may cause errHeld.")
	case !complete:
		t.fail(ruleAPI, fmt.Sprintf("The grant must have the holder %q, a TTL of %d ms and a token above 0, but it has the holder %.40q, "+
			"a TTL of %d ms and the token %d.", r.to.Holder, r.to.TTLMillis, r.Holder, r.TTLMillis, r.Token),
			"If a field is empty, check that it is exported in your command, because encoding/json skips the others.")
	case r.Token <= t.highest.Token:
		t.fail(ruleTokens, fmt.Sprintf("%s received token %d, although %s had already received token %d for %q.",
			r.Holder, r.Token, t.highest.Holder, t.highest.Token, t.highest.to.Name), t.tokenAdvice)
	}
	t.highest = r
	return r
}

// renew renews a grant that has a long TTL.
func (t *trial) renew(g reply) {
	if r := t.expectSuccess(renew(g)); !r.shows(g) {
		t.fail(ruleAPI, fmt.Sprintf("The renew must return the grant unchanged, but it returned the holder %.40q, a TTL of %d ms and the token %d.",
			r.Holder, r.TTLMillis, r.Token), "A renew keeps the token, and its request contains no TTL. Return the grant that is stored in the table.")
	}
}

// release ends a grant that has a long TTL.
func (t *trial) release(g reply) { t.expectSuccess(release(g)) }

// expectSuccess sends a renew or a release for the current grant.
func (t *trial) expectSuccess(q request) reply {
	r := t.do(q)
	if !r.ok() {
		t.fail(ruleCurrentToken, fmt.Sprintf("The %s had the token and the holder of the current grant, but it was refused.", q.kind),
			"Check that your command carries the name, the holder and the token, and what Apply compares them with. "+
				"A grant keeps its token when it is renewed.")
	}
	return r
}

// expectHeld fails unless a get shows the grant g.
func (t *trial) expectHeld(g reply, rule int, hint string) {
	if r := t.do(get(g.to.Name)); !r.shows(g) {
		t.failState(r, g, rule, hint)
	}
}

// expectFree fails unless a get shows that the lease is free.
func (t *trial) expectFree(name string, rule int, hint string) {
	if r := t.do(get(name)); !r.isFree() {
		t.failState(r, reply{}, rule, hint)
	}
}

// failState explains the response to a get that does not show the grant g. If g is the zero value,
// the lease should have been free.
func (t *trial) failState(r, g reply, rule int, hint string) {
	switch {
	case !g.ok():
		t.fail(rule, "The get must show that the lease is free.", hint)
	case r.Token == g.Token && r.TTLMillis != g.TTLMillis:
		t.fail(rule, fmt.Sprintf("The get returned a TTL of %d ms instead of %d ms.", r.TTLMillis, g.TTLMillis), hint)
	}
	t.fail(rule, fmt.Sprintf("The get must show %s's grant with token %d.", g.Holder, g.Token), hint)
}
