package oracle

import "leasehold/lease"

// The oracles in this file assume that no grant ever ends: the caller passes only grants that are
// never released, and whose TTLs outlast the run.

// Grant is a grant that a client has been told of.
type Grant struct {
	Lease string
	Token uint64
}

// LatestGrant returns the acknowledged grant with the highest token in the cluster of the process.
// A client calls it before it sends a request, and passes the result on with the response.
func (p *Process) LatestGrant() (g Grant) {
	p.locked(func() { g = p.history.latest })
	return g
}

// Granted checks that the process may acknowledge the grant that entry e made.
func (p *Process) Granted(before Grant, name string, e lease.Entry) {
	p.locked(func() {
		h := p.history
		if token, held := h.tokens[name]; held {
			p.checker.report(TwoHolders, "%s grants %s with token %d while it is held with token %d", p.name, name, e.Index, token)
		}
		if e.Index <= before.Token {
			p.checker.report(TokenFalls, "%s grants token %d after token %d was acknowledged", p.name, e.Index, before.Token)
		}
		p.commit(Position{e.Index, e.Term})
		h.tokens[name] = e.Index
		if e.Index > h.latest.Token {
			h.latest = Grant{name, e.Index}
		}
	})
}

// Read checks a linearizable read of before.Lease, which has shown a token, or 0 for a free lease.
func (p *Process) Read(before Grant, token uint64) {
	if token != before.Token {
		p.checker.Report(GrantLost, "%s shows %s with token %d after token %d was acknowledged", p.name, before.Lease, token, before.Token)
	}
}
