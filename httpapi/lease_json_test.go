package httpapi

import (
	"bytes"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"leasehold/httpapi/wire"
)

func expectSameJSON(t *testing.T, l wire.Lease) {
	t.Helper()
	var got, want bytes.Buffer
	writeLease(&got, &l)
	writeValue(&want, l)
	if got.String() != want.String() {
		t.Fatalf("writeLease wrote\n%s\nbut encoding/json writes\n%s", &got, &want)
	}
}

// The test sets the fields of a lease one by one, so it also fails if wire.Lease gets a field that
// writeLease does not know.
func TestWriteLease_MatchesEncodingJSON(t *testing.T) {
	for seed := range 100 {
		random := rapid.Make[wire.Lease]().Example(seed)
		for field, value := range reflect.ValueOf(random).Fields() {
			var l wire.Lease
			reflect.ValueOf(&l).Elem().FieldByIndex(field.Index).Set(value)
			expectSameJSON(t, l)
		}
		expectSameJSON(t, random)

		item := random // An item of a list lacks these fields.
		item.ClusterID, item.Term, item.Index = "", 0, 0
		item.Queue, item.SlotsHeld, item.StaleRead = nil, 0, nil
		expectSameJSON(t, item)
	}
}

func TestWriteLease_EscapesEveryByteLikeEncodingJSON(t *testing.T) {
	for c := range 256 {
		expectSameJSON(t, wire.Lease{Value: string([]byte{'a', byte(c)})})
	}
}
