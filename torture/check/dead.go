package check

import (
	"fmt"
	"time"

	"leasehold/torture/history"
)

// endProof is the earliest response that proved to a client that a grant had ended.
type endProof struct {
	at time.Duration
	by *history.Operation
}

func (d endProof) String() string {
	if d.by.Outcome == history.OK && d.by.Kind == history.Release {
		return fmt.Sprintf("its release by %s had been acknowledged at %s", d.by.Client, seconds(d.at))
	}
	return fmt.Sprintf("%s had been told at %s that the grant had ended", d.by.Client, seconds(d.at))
}

// used describes what a client did with a token, for the text of a violation.
func used(o *history.Operation, token uint64) string {
	switch o.Kind {
	case history.Get:
		return fmt.Sprintf("was shown token %d of %s as live", token, o.Name)
	case history.Renew, history.RenewMany:
		return fmt.Sprintf("renewed token %d of %s", token, o.Name)
	}
	return fmt.Sprintf("used token %d successfully", token)
}

// checkDead checks P10 using the responses: once any client has been told that a grant has ended,
// no later call succeeds with its token. rules.go checks the same property in the log.
func checkDead(r *run, f *finding) {
	f.unit = "uses of a token"
	proofs := r.endProofs()
	for i := range r.h.Operations {
		o := &r.h.Operations[i]
		token, live := provesLive(o)
		if !live {
			continue
		}
		f.checked++
		if d, ended := proofs[token]; ended && d.at < o.Call {
			f.violated(newViolation(fmt.Sprintf("%s %s at %s, after %s", o.Client, used(o, token), seconds(o.Call), d), d.by, o))
		}
	}
	r.checkWaitsOver(f)
	r.addRules("P10", f)
}

// provesLive returns the token that a successful operation proves to have been live, if any.
func provesLive(o *history.Operation) (token uint64, live bool) {
	if o.Outcome != history.OK {
		return 0, false
	}
	switch o.Kind {
	case history.Acquire:
		return o.Answer.Token, true
	case history.Renew, history.RenewMany:
		return o.Token, true
	case history.Release, history.Revoke:
		return o.Token, !o.Answer.Already
	case history.Get:
		return o.Answer.Token, o.Answer.State == "held"
	case history.Write:
		return o.Token, o.Guard != ""
	}
	return 0, false
}

// endProofs returns, for each token, the earliest proof that its grant had ended. A proof is a
// release, a revoke, a refusal, or a newer token of the same lease.
func (r *run) endProofs() map[uint64]endProof {
	proofs := make(map[uint64]endProof)
	ends := func(token uint64, o *history.Operation) {
		if d, known := proofs[token]; token != 0 && (!known || o.Return < d.at) {
			proofs[token] = endProof{o.Return, o}
		}
	}
	tokens := make(map[string][]uint64) // the tokens of each lease, in ascending order
	for _, g := range r.seen.grants {
		tokens[g.name] = append(tokens[g.name], g.token)
	}
	before := make(map[uint64]uint64) // maps a token to the previous token of its lease
	for _, of := range tokens {
		for i := 1; i < len(of); i++ {
			before[of[i]] = of[i-1]
		}
	}
	for i := range r.h.Operations {
		o := &r.h.Operations[i]
		switch {
		case o.Outcome == history.OK && (o.Kind == history.Release || o.Kind == history.Revoke):
			ends(o.Token, o)
		case o.Outcome == history.Refused && o.Code == "lease_lost":
			ends(o.Token, o)
		}
		if o.Kind == history.StaleGet {
			continue
		}
		// A live token proves that the previous grant of the lease has ended. The loop below
		// extends that proof to all earlier grants.
		if token, live := provesLive(o); live {
			ends(before[token], o)
		}
	}
	// If a grant has ended, all earlier grants of the same lease have ended too.
	for _, of := range tokens {
		for i := len(of) - 2; i >= 0; i-- {
			if d, known := proofs[of[i+1]]; known {
				ends(of[i], d.by)
			}
		}
	}
	return proofs
}

// checkWaitsOver checks that a request is not granted after its client was told that the wait had
// timed out, unless the client sent the request again. A wait is the time that an acquire spends in
// the queue.
func (r *run) checkWaitsOver(f *finding) {
	if r.replay == nil {
		return
	}
	last := make(map[history.Attempt]*history.Operation) // the latest call of each request
	for i := range r.h.Operations {
		o := &r.h.Operations[i]
		if o.Kind == history.Acquire && (last[o.Attempt()] == nil || o.Call >= last[o.Attempt()].Call) {
			last[o.Attempt()] = o
		}
	}
	for a, o := range last {
		if o.Code != "wait_timeout" || r.p.Others {
			continue
		}
		f.checked++
		for _, token := range r.replay.attempts[a] {
			if token > o.Answer.Index {
				f.violated(newViolation(fmt.Sprintf("%s was told that its wait for %s had ended, but was granted token %d afterwards", o.Client, o.Name, token), o).withEntries(r.entryAt(token)...))
			}
		}
	}
}
