package work

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/torture/history"
)

// operations returns the operations that the request contains: usually one, or one for each part of
// a batch or renew-many. It returns none for requests that the history does not record, such as
// lists, watches and the stale lookups with which the client checks a wait.
func (x *exchange) operations() ([]history.Operation, error) {
	one := func(op history.Operation, err error) ([]history.Operation, error) {
		return []history.Operation{op}, err
	}
	isStale := strings.Contains(x.query, "consistency=stale")
	switch {
	case x.path == "/v1/acquire":
		var a wire.AcquireRequest
		err := x.decodeRequest(&a)
		op := history.Operation{
			Kind: history.Acquire, Name: a.Name, Holder: a.Holder, RequestID: a.RequestID, Reclaim: a.Reclaim, ReclaimToken: a.ReclaimToken,
			TTL: millis(a.TTLMillis), Wait: millis(a.WaitMillis), LockDelay: millis(a.LockDelayMillis), Slots: a.Slots,
		}
		if a.Value != "" {
			op.Value = &a.Value
		}
		return one(op, err)
	case x.path == "/v1/renew":
		var a wire.RenewRequest
		err := x.decodeRequest(&a)
		return one(history.Operation{
			Kind: history.Renew, Name: a.Name, Holder: a.Holder, Token: a.Token, TTL: millis(a.TTLMillis), Value: a.Value,
		}, err)
	case x.path == "/v1/renew-many":
		return x.renewals()
	case x.path == "/v1/batch":
		return x.calls()
	case x.path == "/v1/release":
		var a wire.ReleaseRequest
		err := x.decodeRequest(&a)
		return one(history.Operation{Kind: history.Release, Name: a.Name, Holder: a.Holder, Token: a.Token}, err)
	case x.path == "/v1/revoke":
		var a wire.RevokeRequest
		err := x.decodeRequest(&a)
		return one(history.Operation{Kind: history.Revoke, Name: a.Name, Token: a.Token, Reason: a.Reason}, err)
	case strings.HasPrefix(x.path, "/v1/leases/"):
		kind := history.Get
		if isStale {
			kind = history.StaleGet
		}
		return one(history.Operation{Kind: kind, Name: strings.TrimPrefix(x.path, "/v1/leases/")}, nil)
	case strings.HasPrefix(x.path, "/v1/requests/") && !isStale:
		query, err := url.ParseQuery(x.query)
		return one(history.Operation{Kind: history.Lookup, Name: query.Get("name"), RequestID: strings.TrimPrefix(x.path, "/v1/requests/")}, err)
	case strings.HasPrefix(x.path, "/v1/registers/") && x.method == http.MethodPut:
		var a wire.WriteRequest
		err := x.decodeRequest(&a)
		return one(history.Operation{
			Kind: history.Write, Register: strings.TrimPrefix(x.path, "/v1/registers/"), Value: &a.Value, Token: a.Token, Guard: a.Lease,
		}, err)
	case strings.HasPrefix(x.path, "/v1/registers/"):
		return one(history.Operation{Kind: history.ReadValue, Register: strings.TrimPrefix(x.path, "/v1/registers/")}, nil)
	}
	return nil, nil
}

// renewals returns one operation for each lease of a renew-many request.
func (x *exchange) renewals() (ops []history.Operation, err error) {
	var a wire.RenewManyRequest
	err = x.decodeRequest(&a)
	batch := "b" + strconv.FormatUint(x.recorder.log.batches.Add(1), 10)
	for _, part := range a.Renewals {
		ops = append(ops, history.Operation{Kind: history.RenewMany, Name: part.Name, Holder: a.Holder, Token: part.Token, Batch: batch})
	}
	return ops, err
}

// calls returns one operation for each call of a /v1/batch request.
func (x *exchange) calls() (ops []history.Operation, err error) {
	if err := x.divide(); err != nil {
		return nil, err
	}
	for _, part := range x.parts {
		op, err := part.operations()
		if err != nil {
			return nil, err
		}
		ops = append(ops, op...)
	}
	return ops, nil
}

// decodeRequest decodes the JSON body of the request.
func (x *exchange) decodeRequest(into any) error { return json.Unmarshal(x.requestBody, into) }

func millis(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }
