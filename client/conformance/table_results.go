package conformance

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
)

// This file has the results that an attempt can have in a table. Each result is a rule.

func always(f fate) rule { return func(request) fate { return f } }

func problem(status int, code string) rule {
	return always(fate{status: status, body: fmt.Sprintf(`{"status":%d,"code":%q,"detail":"forged by the check"}`, status, code)})
}

var (
	invalid = problem(http.StatusBadRequest, "invalid_argument")
	taken   = always(fate{status: http.StatusConflict, body: `{"status":409,"code":"held","detail":"forged by the check","lease":{"holder":"bob"}}`})
	gone    = problem(http.StatusGone, "lease_lost")

	unavailable = always(noLeader)
	silence     = always(fate{swallow: true})
	broken      = always(fate{drop: true})
)

// promptFailures are the results that arrive immediately, and after which a client must retry.
var promptFailures = []rule{
	unavailable,
	broken,
	outcomeUnknown,
	always(fate{status: http.StatusInternalServerError, body: "<html>Error</html>"}),
	always(fate{status: http.StatusNotFound, body: "<html>Not Found</html>"}),
	unfit("name", "another/lease"),
}

// outcomeUnknown is a 504 whose body fits the request, so only its status shows that it is not a success.
func outcomeUnknown(r request) fate {
	f := unfit("code", "outcome_unknown")(r)
	f.status = http.StatusGatewayTimeout
	return f
}

// mayHaveTakenEffect reports whether the client cannot rule out that a failed attempt was applied.
func mayHaveTakenEffect(r request) bool {
	return r.fate.status != http.StatusServiceUnavailable && r.fate.status != http.StatusTemporaryRedirect
}

// unfit returns a 200 that fits the request except for one field. If value is nil, the field is missing.
func unfit(field string, value any) rule {
	return func(r request) fate {
		fields := map[string]any{"name": r.name, "holder": r.holder, "token": r.token}
		switch r.op {
		case "acquire":
			fields["token"] = 7
		case "release":
			delete(fields, "holder")
		}
		fields[field] = value
		if value == nil {
			delete(fields, field)
		}
		body, _ := json.Marshal(fields) // the fields are strings and numbers
		return fate{status: http.StatusOK, body: string(body)}
	}
}

// unfitResults returns each way in which a 200 can fail to fit an operation.
func unfitResults(op string) []rule {
	results := []rule{
		unfit("name", "another/lease"), unfit("name", "jobs/other"), unfit("name", nil),
		unfit("token", 0), unfit("token", nil),
	}
	if op != "release" {
		results = append(results, unfit("holder", "another-holder"), unfit("holder", nil))
	}
	if op != "acquire" {
		// No grant has the token 1, which is the index of the cluster's first log entry.
		results = append(results, unfit("token", 1), unfit("token", 999_999))
	}
	return append(results, always(fate{status: http.StatusOK, body: "<html>Welcome</html>"}))
}

// previous returns the proxy that precedes the node of a request in the client's list.
func (t *table) previous(r request) *proxy {
	proxies := t.network.proxies
	i := slices.Index(threeNodes, r.node.ID)
	return proxies[(i+len(proxies)-1)%len(proxies)]
}

// redirect is a 307. It names the previous node, which a client that merely tries the next node misses.
func (t *table) redirect(r request) fate {
	f := problem(http.StatusTemporaryRedirect, "not_leader")(r)
	f.location = "http://" + t.previous(r).address + r.uri
	return f
}

// untilFollowed redirects every attempt, unless the attempt follows the latest redirect.
func (t *table) untilFollowed() rule {
	var target *node
	return func(r request) fate {
		if r.node == target {
			return fate{}
		}
		target = t.previous(r).choose()
		return t.redirect(r)
	}
}

// inOrder gives the results to consecutive attempts, and lets the later attempts pass.
func inOrder(results ...rule) rule {
	return func(r request) fate {
		if len(results) == 0 {
			return fate{}
		}
		next := results[0]
		results = results[1:]
		return next(r)
	}
}

// atFirstNode gives a result to all attempts at the node that the client tries first.
func atFirstNode(result rule) rule {
	var first *node
	return func(r request) fate {
		if first == nil {
			first = r.node
		}
		if r.node != first {
			return fate{}
		}
		return result(r)
	}
}

// gated postpones a result until the channel is closed.
func gated(result rule, gate <-chan struct{}) rule {
	return func(r request) fate {
		f := result(r)
		f.gate = gate
		return f
	}
}

// closePorts makes all nodes refuse the connections of a call. Requests in flight get their results.
func (t *table) closePorts(c call) {
	t.story.Notef("fault", "all nodes refuse new connections")
	t.record(Incident{Kind: PortsClosed, Lease: c.name})
	t.disableKeepAlives()
	for _, p := range t.network.proxies {
		p.listener.Close()
		if !t.poll(startTimeout, p.refuses) { // see cluster.kill
			t.abortf("the port %s is still open", p.address)
		}
	}
}

func (t *table) openPorts() {
	t.story.Notef("fault", "all nodes accept connections again")
	t.record(Incident{Kind: Healed})
	for _, p := range t.network.proxies {
		p.close()
		t.must(p.reopen(), "reopen a port")
	}
	t.disableKeepAlives()
}

// disableKeepAlives closes each connection after one response. A client that kept an idle connection
// across closePorts would see that connection break, and would be right to report OutcomeUnknown.
func (t *table) disableKeepAlives() {
	for _, p := range t.network.proxies {
		p.server.SetKeepAlivesEnabled(false)
	}
}
