package decode

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"leasehold/internal/strictjson"
	"leasehold/lease"
)

func TestRenewMany_NamesTheInvalidRenewal(t *testing.T) {
	one := `{"name":"a","token":1}`
	list := func(items ...string) string {
		return `{"holder":"h","renewals":[` + strings.Join(items, ",") + `]}`
	}
	many := make([]string, lease.MaxRenewals+1)
	for i := range many {
		many[i] = fmt.Sprintf(`{"name":"l%d","token":1}`, i)
	}
	for _, tc := range []struct{ what, body, field, says string }{
		{"no list", `{"holder":"h"}`, "renewals", "is missing"},
		{"no holder", `{"renewals":[` + one + `]}`, "holder", "is missing"},
		{"null", `{"holder":"h","renewals":null}`, "renewals", "null"},
		{"an object", `{"holder":"h","renewals":` + one + `}`, "renewals", "a list of 1 to 512 objects, not an object"},
		{"empty", list(), "renewals", "is empty"},
		{"too many", list(many...), "renewals", "more than 512"},
		{"a number in it", list(one, "7"), "renewals[1]", "an object with the fields name, token"},
		{"a list in it", list("[]"), "renewals[0]", "not an array"},
		{"no JSON in it", list("{x}"), "renewals[0]", "is not valid JSON"},
		{"token missing", list(one, `{"name":"b"}`), "renewals[1].token", "is missing"},
		{"empty object", list(`{}`), "renewals[0].name", "is missing"},
		{"token 0", list(one, `{"name":"b","token":0}`), "renewals[1].token", "from 1 to"},
		{"token a string", list(`{"name":"b","token":"1"}`), "renewals[0].token", "not a string"},
		{"bad name", list(`{"name":"a//b","token":1}`), "renewals[0].name", "segments"},
		{"unknown field", list(`{"name":"a","token":1,"ttl_ms":5}`), "renewals[0].ttl_ms", "is not a field"},
		{"nested too deep", list(`{"name":{"x":1},"token":1}`), "renewals[0].name", "not an object"},
		{"field twice", list(`{"name":"a","name":"b","token":1}`), "renewals[0].name", "is given twice"},
		{"name twice", list(one, `{"name":"a","token":2}`), "renewals[1].name", "a is given twice"},
		{"trailing comma", list(one, ""), "renewals", "expected a value"},
		{"no comma", `{"holder":"h","renewals":[` + one + one + `]}`, "renewals", "a comma or a closing bracket is missing"},
		{"not closed", `{"holder":"h","renewals":[` + one, "renewals", "is cut off"},
		{"cut off in an object", `{"holder":"h","renewals":[{"name":"a"`, "body", "is cut off"},
		{"data after the body", list(one) + "]", "body", "extra data"},
		{"list twice", `{"holder":"h","renewals":[` + one + `],"renewals":[` + one + `]}`, "renewals", "is given twice"},
	} {
		_, err := RenewMany([]byte(tc.body))
		bad, ok := errors.AsType[*strictjson.FieldError](err)
		if !ok || bad.Field != tc.field || !strings.Contains(bad.Detail, tc.says) {
			t.Errorf("%s: got %v, want %s … %s", tc.what, err, tc.field, tc.says)
		}
	}
	if most, err := RenewMany([]byte(list(many[1:]...))); err != nil || len(most.Renewals) != lease.MaxRenewals {
		t.Errorf("a list of exactly MaxRenewals was not decoded in full: %v", err)
	}
}

// An invalid call gets the error that it would get as a separate request. The whole batch is refused
// only if the list itself is invalid.
func TestBatch_RefusesOnlyTheInvalidCall(t *testing.T) {
	ttl := MillisBounds(time.Second, time.Hour)
	const good = `{"renew":{"name":"a","holder":"h","token":1}}`
	for _, tc := range []struct{ call, field, says string }{
		{`{}`, "body", "has no call"},
		{`{"revoke":{}}`, "revoke", "is not a field"},
		{`{"renew":7}`, "renew", "must be an object, not a number"},
		{`{"renew":{}}`, "name", "is missing"},
		{`{"renew":{"name":{"x":{}},"holder":"h","token":1}}`, "name", "must be a string"},
		{`{"release":{"name":"a","holder":"h","token":1},"renew":{"name":"a","holder":"h","token":1}}`, "renew", "second call"},
		{`{"acquire":{"name":"a","holder":"h","ttl_ms":1000,"wait_ms":1}}`, "wait_ms", "must be 0 in a batch"},
		{`{"acquire":{"name":"a","name":"b"}}`, "name", "is given twice"},
		{`{"acquire":{"name":"a","holder":"\ud800"}}`, "holder", "surrogate"},
		{`{"acquire":{"name":"a","holder":"` + "\xff" + `"}}`, "holder", "UTF-8"},
	} {
		calls, err := Batch([]byte(`{"calls":[`+good+","+tc.call+","+good+`]}`), ttl)
		if err != nil || len(calls) != 3 || calls[0].Err != nil || calls[2].Err != nil {
			t.Errorf("the invalid call %s affected the other calls: %+v, %v", tc.call, calls, err)
		} else if field, detail := FieldOf(calls[1].Err); field != tc.field || !strings.Contains(detail, tc.says) {
			t.Errorf("%s: got %s %s, want %s … %s", tc.call, field, detail, tc.field, tc.says)
		}
	}
	for body, says := range map[string]string{
		`{}`:                     "calls is missing",
		`{"calls":[]}`:           "is empty",
		`{"calls":{}}`:           "a list of 1 to 256 objects, not an object",
		`{"calls":[7]}`:          "must be an object, not a number",
		`{"calls":[` + good:      "is cut off",
		`{"calls":[{"renew":{]}`: "expected a field name",
		`{"calls":[` + good + `,{"renew":{"name":"a" "token":1}}]}`: "a comma or a closing brace is missing",
		`{"calls":[{"renew":{"a\`:                                   "is cut off",
		`{"calls":[` + good + `]}}`:                                 "extra data",
		`{"calls":[` + strings.Repeat(good+",", 256) + good + `]}`:  "more than 256",
	} {
		if _, err := Batch([]byte(body), ttl); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%.80s: got %v, want %s", body, err, says)
		}
	}
}
