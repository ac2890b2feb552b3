package leaseserver

import (
	"fmt"
	"net/http"
	"strings"

	"leasehold/torture/history"
)

// model is what the check knows about one lease. It derives the requests that the lease must refuse
// from the API's table, so that an experiment tries all of them instead of a few examples.
type model struct {
	name    string
	current reply   // the current grant, or the zero value if the lease is free
	earlier reply   // the latest grant that has ended, if any
	others  []reply // grants of other leases, which must not change
}

// refusal is a request that must be refused.
type refusal struct {
	request
	code string
	rule int
	hint string
}

// refusals combines each request with each kind of holder and token, and leaves out the
// combinations that must succeed.
func (m model) refusals() (all []refusal) {
	for _, holder := range []string{"bob", "alice"} {
		if m.current.ok() {
			// The TTL differs from the grant's TTL, so that a get shows if it was stored.
			all = append(all, refusal{
				acquire(holder, m.name, 5*long), "held", ruleOneHolder,
				"An acquire of a lease that is held must fail with errHeld, even for the same holder. Two processes may use the same name.",
			})
		}
		for _, token := range m.tokens(holder) {
			all = append(all, m.refusalsWith(holder, token)...)
		}
	}
	if m.current.ok() {
		all = append(all, m.refusalsWith(strings.ToUpper(m.current.Holder), m.current.Token)...)
	}
	return all
}

// tokens returns one token of each kind that a holder could send.
func (m model) tokens(holder string) (tokens []uint64) {
	for _, g := range []reply{m.current, m.earlier} {
		if g.ok() {
			tokens = append(tokens, g.Token)
		}
	}
	for _, g := range m.others {
		if g.Holder == holder {
			tokens = append(tokens, g.Token)
		}
	}
	return append(tokens, max(m.current.Token, m.earlier.Token)+1, 0)
}

// refusalsWith returns a renew and a release with this holder and token, unless they must succeed.
func (m model) refusalsWith(holder string, token uint64) (both []refusal) {
	code, hint := "lease_lost", ""
	switch g := m.current; {
	case !g.ok():
		hint = "The lease is free, so the request must fail with errLost, whatever its token and its holder are. " +
			"Note that a map returns the zero value for a missing key."
	case token != g.Token && holder != g.Holder:
		hint = "The current grant has another token, so the request must fail with errLost, whoever sends it. " +
			"Test the token for equality first, and compare the holder only if the token is current."
	case token != g.Token:
		hint = "The holder is right, but the current grant has another token, so the request must fail with errLost. " +
			"Test the token for equality, not only the holder."
	case holder != g.Holder:
		code = "not_holder"
		hint = fmt.Sprintf("The token is current, but it belongs to %s, so %s's request must fail with errNotHolder. "+
			"Your command must carry the holder, and Apply must compare it exactly.", g.Holder, holder)
	default:
		return nil
	}
	for _, kind := range []history.Kind{history.Renew, history.Release} {
		q := request{kind: kind, Name: m.name, Holder: holder, Token: token}
		both = append(both, refusal{q, code, ruleCurrentToken, hint})
	}
	return both
}

// agrees reports whether the response to a get shows the state of the model.
func (m model) agrees(r reply) bool {
	if m.current.ok() {
		return r.shows(m.current)
	}
	return r.isFree()
}

// expectState fails unless a get shows the state of the model. The get enters the story only if it
// is wrong, together with the requests that may have caused that.
func (t *trial) expectState(m model, rule int, hint string, suspects ...reply) {
	r := t.ask(get(m.name))
	if m.agrees(r) {
		return
	}
	for _, suspect := range suspects {
		t.tell(suspect)
	}
	t.failState(t.tell(r), m.current, rule, hint)
}

// expectRefusals sends every request that the lease must refuse, and reads the lease after each.
func (t *trial) expectRefusals(m model) {
	t.awaitReplication() // If Apply blocks on the followers, the many entries would later block the leader too.
	refusals := m.refusals()
	for _, f := range refusals {
		t.expectState(m, f.rule, "A request that is refused must not change the lease.", t.expectRefusal(f))
	}
	t.notef("clients", "send %d requests for %q that must be refused → all are refused", len(refusals), m.name)
	for _, g := range m.others {
		t.expectState(model{name: g.to.Name, current: g}, ruleNeverEarly,
			fmt.Sprintf("A change of %q has also changed another lease. Leases with different names are independent, even if they have the same holder.", m.name))
	}
}

func (t *trial) expectRefusal(f refusal) reply {
	r := t.ask(f.request)
	if r.Code != f.code && r.status != http.StatusBadRequest { // See isDecision.
		t.tell(r)
		t.fail(f.rule, fmt.Sprintf("The last request must be refused with the code %s.", f.code), f.hint)
	}
	return r
}

// step sends a request that must succeed, and then tries all refusals in the new state. A renew or
// a release is for the current grant.
func (t *trial) step(m *model, q request) {
	hint := "A get must return the holder, the token and the full TTL of the current grant."
	switch q.kind {
	case history.Acquire:
		m.current = t.grant(q.Holder, q.Name, q.ttl())
	case history.Renew:
		t.renew(m.current)
		hint = "A renew must not change the holder, the token or the TTL of the grant."
	case history.Release:
		t.release(m.current)
		m.earlier, m.current = m.current, reply{}
		hint = "The lease was released, so a get must return the zero grant."
	}
	t.expectState(*m, ruleAPI, hint)
	t.expectRefusals(*m)
}
