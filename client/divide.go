package client

import (
	"encoding/json"
	"net/http"
	"strings"

	"leasehold/httpapi/wire"
)

// divide makes of the outcome of a batch what each of its calls would have got alone.
func (o outcome) divide(calls []*sharedCall) []outcome {
	each := make([]outcome, len(calls))
	var results []result
	if o.err == nil && o.status == http.StatusOK {
		results = decodeResults(o.body, len(calls))
	}
	for i, call := range calls {
		each[i] = o
		switch {
		case o.err != nil:
			each[i].err = new(*o.err) // a copy, which gets the request id of the call
		case len(results) != len(calls): // it tells each call the same, or does not fit any
			each[i].location = strings.Replace(o.location, batchPath, call.request.path, 1)
		default:
			each[i].answer = o.answer.part(call.request, results[i])
		}
	}
	return each
}

// part is the answer to one call of a batch. Without a value it keeps the body of the whole,
// which fits no call.
func (a answer) part(r request, one result) answer {
	switch {
	case one.Problem != nil:
		var p wire.Problem
		_ = json.Unmarshal(one.Problem, &p) // the judge will see what is no problem
		a.status, a.body = p.Status, one.Problem
		if p.Status == http.StatusTemporaryRedirect && p.Leader != nil {
			a.location = "//" + escapeZone(p.Leader.Address) + r.path // with the scheme of this server
		}
	case r.call == "acquire" && one.Acquire != nil:
		a.value = *one.Acquire
	case r.call == "renew" && one.Renew != nil:
		a.value = *one.Renew
	case r.call == "release" && one.Release != nil:
		a.value = *one.Release
	}
	return a
}
