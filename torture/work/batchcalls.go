package work

import (
	"encoding/json"
	"net/http"
	"strconv"

	"leasehold/httpapi/wire"
	"leasehold/torture/history"
)

// divide splits a /v1/batch request into x.parts, with one exchange for each call. concludePart
// adds the responses later.
func (x *exchange) divide() error {
	var batch struct{ Calls []map[string]json.RawMessage }
	if err := x.decodeRequest(&batch); err != nil {
		return err
	}
	for _, one := range batch.Calls {
		for call, body := range one {
			x.parts = append(x.parts, &exchange{recorder: x.recorder, method: x.method, path: "/v1/" + call, query: x.query, requestBody: body})
		}
	}
	return nil
}

// concludePart fills in the outcome of op, the i-th call of a batch whose response has status 200.
// It converts the call's result into the response that a separate request would have received.
func (x *exchange) concludePart(op *history.Operation, i int) {
	var batch struct{ Results []map[string]json.RawMessage }
	if err := json.Unmarshal(x.responseBody, &batch); err != nil || len(batch.Results) != len(x.parts) {
		op.Outcome, op.Code = history.Unknown, "unreadable"
		return
	}
	part := x.parts[i]
	part.status = http.StatusOK
	for _, body := range batch.Results[i] {
		part.responseBody = body
	}
	index := uint64(0) // index of the call's entry; a grant has the index in its body
	if problem := batch.Results[i]["problem"]; problem != nil {
		var p wire.Problem
		_ = json.Unmarshal(problem, &p) // an invalid body leaves the status 0
		part.status = p.Status
		if p.Lease != nil {
			index = p.Lease.Index
		}
	}
	if release := batch.Results[i]["release"]; release != nil {
		var r wire.Release
		if err := json.Unmarshal(release, &r); err == nil && !r.Already {
			index = r.Index
		}
	}
	part.header = x.header.Clone()
	part.header.Set("X-Leasehold-Index", strconv.FormatUint(index, 10))
	part.conclude(op, 0, nil)
}
