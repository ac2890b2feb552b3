package client

import (
	"encoding/json"
	"math"

	"leasehold/httpapi/wire"
	"leasehold/strictjson"
)

// result is one of a batch. Its problem is left to the judge.
type result struct {
	wire.BatchResult
	Problem json.RawMessage `json:"problem"`
}

// decodeResults returns the results in the answer to a batch, nil if it is something else.
//
// All its callers wait for this, so the usual answer is read without reflection. Any other is left
// to encoding/json: a newer server may send fields that are not known here.
func decodeResults(body []byte, calls int) []result {
	if results, err := readResults(body, calls); err == nil {
		return results
	}
	return unmarshalResults(body)
}

func unmarshalResults(body []byte) []result {
	var batch struct {
		Results []result `json:"results"`
	}
	if json.Unmarshal(body, &batch) != nil {
		return nil
	}
	return batch.Results
}

var (
	batchFields   = strictjson.Fields{Names: []string{"results"}, Required: 1}
	resultFields  = strictjson.Fields{Names: []string{"acquire", "renew", "release"}}
	releaseFields = strictjson.Fields{Names: []string{"name", "token", "index", "already"}}
	grantFields   = strictjson.Fields{Names: []string{
		"name", "holder", "token", "ttl_ms", "remaining_ms", "value", "request_id", "replayed", "cluster_id", "term", "index",
	}}
	anyNumber = strictjson.Bounds{Max: math.MaxUint64}
)

// readResults reads the answer to a batch in which every call has succeeded.
func readResults(body []byte, calls int) ([]result, error) {
	results := make([]result, 0, calls)
	err := strictjson.ReadObject(body, batchFields, func(r *strictjson.Reader, _ string) error {
		member := func(call string) (err error) {
			switch one := &results[len(results)-1]; call {
			case "acquire":
				one.Acquire, err = readGrant(r)
			case "renew":
				one.Renew, err = readGrant(r)
			case "release":
				one.Release, err = readRelease(r)
			}
			return err
		}
		return r.Objects(calls, resultFields, func() func(string) error {
			results = append(results, result{})
			return member
		})
	})
	return results, err
}

func readGrant(r *strictjson.Reader) (*wire.Grant, error) {
	g := new(wire.Grant)
	return g, r.Object(grantFields, func(name string) (err error) {
		switch name {
		case "name":
			g.Name, err = r.String()
		case "holder":
			g.Holder, err = r.String()
		case "token":
			g.Token, err = r.Uint(anyNumber)
		case "ttl_ms":
			g.TTLMillis, err = r.Int(0, math.MaxInt64)
		case "remaining_ms":
			g.RemainingMillis, err = r.Int(0, math.MaxInt64)
		case "value":
			g.Value, err = r.String()
		case "request_id":
			g.RequestID, err = r.String()
		case "replayed":
			g.Replayed, err = r.Bool()
		case "cluster_id":
			g.ClusterID, err = r.String()
		case "term":
			g.Term, err = r.Uint(anyNumber)
		case "index":
			g.Index, err = r.Uint(anyNumber)
		}
		return err
	})
}

func readRelease(r *strictjson.Reader) (*wire.Release, error) {
	e := new(wire.Release)
	return e, r.Object(releaseFields, func(name string) (err error) {
		switch name {
		case "name":
			e.Name, err = r.String()
		case "token":
			e.Token, err = r.Uint(anyNumber)
		case "index":
			e.Index, err = r.Uint(anyNumber)
		case "already":
			e.Already, err = r.Bool()
		}
		return err
	})
}
