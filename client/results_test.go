package client

import (
	"encoding/json"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"leasehold/httpapi/wire"
)

// Whatever a server says of calls that have succeeded is read without encoding/json, and whole.
// So this fails if package wire gets a field that readResults does not know.
func TestReadResults_KnowsEveryField(t *testing.T) {
	for seed := range 50 {
		grant, release := rapid.Make[wire.Grant]().Example(seed), rapid.Make[wire.Release]().Example(seed)
		grant.TTLMillis, grant.RemainingMillis = max(grant.TTLMillis, 1), max(grant.RemainingMillis, 0)
		sent := []wire.BatchResult{{Acquire: &grant}, {Release: &release}, {Renew: &grant}}
		body, err := json.Marshal(wire.Batch{Results: sent})
		if err != nil {
			t.Fatal(err)
		}
		want := []result{{BatchResult: sent[0]}, {BatchResult: sent[1]}, {BatchResult: sent[2]}}
		if got, err := readResults(body, len(sent)); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%s\nwas read as %+v, %v", body, got, err)
		}
	}
}

// Every answer means what encoding/json makes of it, whichever way it is read.
func FuzzDecodeResults(f *testing.F) {
	for _, body := range []string{
		`{"results":[{"acquire":{"name":"a","holder":"\u00e4\n","token":7,"ttl_ms":100,"replayed":true}},{"release":{"name":"b","already":true}}]}`,
		`{"results":[{"renew":{"name":"a","token":7,"of_a_newer_server":[1]}}],"term":3}`,
		`{"results":[{"release":{"token":7}},{"problem":{"status":410,"code":"lease_lost"}}]}`,
		`{"results":[{"renew":{"token":7,"token":8}},{"renew":null}]}`,
		`{"results":[{"renew":{"token":7}},{"renew":{"tok`,
		`{"results":[{},{},{}]}`,
		`<html>`,
	} {
		f.Add([]byte(body))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		if got, want := decodeResults(body, 2), unmarshalResults(body); !reflect.DeepEqual(got, want) {
			t.Errorf("%s\ngot  %+v\nwant %+v", body, got, want)
		}
	})
}
