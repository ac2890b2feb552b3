package httpapi

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"leasehold/faults"
	"leasehold/httpapi/wire"
	"leasehold/internal/strictjson"
	"leasehold/lease"
)

// openapi.yaml and the decoders accept and reject the same bodies and queries. The cases include
// values at and beyond their bounds, wrong types, and missing and unknown fields.
func TestOpenAPI_AcceptsTheSameRequestsAsTheServer(t *testing.T) {
	for _, mismatch := range described(t).acceptanceMismatches(t) {
		t.Error(mismatch)
	}
}

func (d *document) acceptanceMismatches(t *testing.T) (mismatches []string) {
	for key, request := range requestTypes {
		o := d.operations[key]
		if o == nil || o.body == nil {
			mismatches = append(mismatches, key+" has no body")
			continue
		}
		bodies := bodiesOf(request.fields, "")
		if key == "POST /v1/faults" {
			for _, kind := range nodeKinds() {
				names, required := kind.Fields()
				bodies = append(bodies, bodiesOf(strictjson.Fields{Names: append([]string{"fault", "duration_ms"}, names...), Required: 2 + required}, kind)...)
			}
		}
		for _, body := range bodies {
			refused, decoded := o.body.Validate(anyJSON(t, body)), request.decode([]byte(body))
			if (refused == nil) != (decoded == nil) {
				mismatches = append(mismatches, fmt.Sprintf("%s: %.300s\nopenapi.yaml returns: %v\nthe decoder returns: %v", key, body, refused, decoded))
			}
		}
	}
	s := newServerWithEveryRoute(t, newFake())
	for _, rt := range routes {
		if rt.method != "GET" || rt.pattern == "/v1/events" { // a stream would never end
			continue
		}
		for _, name := range rt.query {
			schema, err := d.compile(parameterPath(d, keyOf(rt), name)...)
			if err != nil {
				mismatches = append(mismatches, fmt.Sprintf("%s: %s: %v", keyOf(rt), name, err))
				continue
			}
			target := strings.NewReplacer("{name...}", "a", "{request_id...}", "r").Replace(rt.pattern)
			for _, value := range queryValues {
				var typed any = value
				if (intBoundsOf[name].Max > 0 || ownBoundsOf[keyOf(rt)][name].Max > 0) && json.Valid([]byte(value)) {
					typed = anyJSON(t, value)
				}
				r := httptest.NewRequest("GET", target, nil)
				r.URL.RawQuery = name + "=" + escape(value)
				w := httptest.NewRecorder()
				s.ServeHTTP(w, r)
				if refused := schema.Validate(typed); (refused == nil) != (w.Code == 200) {
					mismatches = append(mismatches, fmt.Sprintf("%s: %s=%q: openapi.yaml returns %v, but the server returns %d", keyOf(rt), name, value, refused, w.Code))
				}
			}
		}
	}
	return mismatches
}

func anyJSON(t testing.TB, text string) any {
	t.Helper()
	value, err := jsonschema.UnmarshalJSON(strings.NewReader(text))
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return value
}

var queryValues = []string{
	"", "0", "1", "2", "1000", "1001", "-1", "x", "18446744073709551615", "18446744073709551616", "linearizable", "stale", "Stale",
	"jobs", "jobs/", "jobs/a", "jobs//a", "/jobs", "a b", "ä", "a/./b", "a/.", ".", "..", "../a", "a..b", "a/.../b", ".a", "a.", "+", "a\x00",
}

// parameterPath returns the path of a query parameter's schema in the document.
func parameterPath(d *document, key, name string) []string {
	method, path, _ := strings.Cut(key, " ")
	list := d.node("paths", path, strings.ToLower(method))["parameters"].([]any)
	for i, p := range list {
		p := p.(map[string]any)
		if d.resolved(p)["name"] != name {
			continue
		}
		if ref, ok := p["$ref"].(string); ok {
			return append(strings.Split(strings.TrimPrefix(ref, "#/"), "/"), "schema")
		}
		return []string{"paths", path, strings.ToLower(method), "parameters", strconv.Itoa(i), "schema"}
	}
	return nil
}

func nodeKinds() []faults.Kind { return faults.NodeKinds() }

// renewals returns a JSON list of n renewals. Their names are distinct, because the decoder
// requires that and a schema cannot express it.
func renewals(n int) string {
	var list []string
	for i := range n {
		list = append(list, fmt.Sprintf(`{"name":"jobs/%d","token":1}`, i))
	}
	return "[" + strings.Join(list, ",") + "]"
}

// calls returns a JSON list of n batch calls.
func calls(n int) string {
	return "[" + strings.TrimSuffix(strings.Repeat(`{"release":{"name":"a","holder":"h","token":1}},`, n), ",") + "]"
}

// bodiesOf returns bodies that differ from a valid body in one field. The valid body has either all
// fields or only the required ones.
func bodiesOf(f strictjson.Fields, kind faults.Kind) (bodies []string) {
	good := map[string]string{"id": `"n2"`, "to": `"n2"`, "name": `"jobs/a"`, "lease": `"jobs/a"`, "holder": `"h"`, "request_id": `"r"`, "value": `"v"`, "reason": `"r"`, "level": `"debug"`, "reclaim": `true`, "reclaim_token": `7`, "renewals": renewals(2), "calls": calls(2)}
	maps.Copy(good, map[string]string{"fault": fmt.Sprintf("%q", kind), "peers": `["n2"]`, "direction": `"in"`, "path": `"/v1/acquire"`, "shift_ms": `-1000`})
	maps.Copy(good, map[string]string{"node": `"n2"`, "action": `"kill"`, "unfenced": `false`})
	values := []string{
		`null`, `true`, `false`, `[]`, `{}`, `""`, `"a"`, `"a b"`, `" "`, `"é"`, `"a/b"`, `"a//b"`, `"/a"`, `"a/"`, `"."`, `".."`, `"..."`, `"a/../b"`, `"..a"`, `"a.."`,
		`"a.b_c:d@e=f+g-h"`, `"a\u0000"`, `"a\nb"`, `"\u200b"`, `"\u00a0"`, `"😀"`, `"~"`, `"a~"`, `"a~0"`, `"a~01"`, `"a/b~1"`, `"a/~1"`, `"..~1"`, `"a~1024"`, `"a~1025"`, `"a~+1"`, `"a~1~1"`, `"a~1/b"`, `"\\"`, `"%"`, `"1000"`, `-1`, `0`, `1`, `1.5`, `1000`, `18446744073709551616`,
	}
	values = append(
		values, `[{}]`, `[1]`, `[[]]`, `[{"name":"a"}]`, `[{"name":"a","token":0}]`, `[{"name":"a//b","token":1}]`, `[{"name":"a","token":1,"ttl_ms":1000}]`,
		`[{"release":{"name":"a","holder":"h"}}]`, `[{"revoke":{}}]`, `[{"renew":1}]`,
		`[{"renew":{"name":"a","holder":"h","token":1},"release":{"name":"a","holder":"h","token":1}}]`,
		`[{"acquire":{"name":"a","holder":"h","ttl_ms":1000,"wait_ms":0}}]`, `[{"acquire":{"name":"a","holder":"h","ttl_ms":1000,"wait_ms":1}}]`,
		`"cut"`, `"kill"`, `"loss"`, `"out"`, `"/"`, `"/a b"`, `["n2","n3"]`, `["n2","n2"]`, `["clients"]`, `["a b"]`, `[""]`, `[null]`, `86400000`, `-86400001`,
		`["1","2","3","4","5","6","7","8","9","10","11","12","13","14","15","16"]`, `["1","2","3","4","5","6","7","8","9","10","11","12","13","14","15","16","17"]`,
	)
	for name, b := range intBoundsOf {
		good[name] = fmt.Sprint(b.Min)
		if name == "percent" {
			good[name] = "50" // valid for every kind of fault that has this field
		}
		values = append(values, fmt.Sprint(b.Min), fmt.Sprint(b.Max))
		if b.Min > 0 {
			values = append(values, fmt.Sprint(b.Min-1))
		}
		if b.Max < math.MaxUint64 {
			values = append(values, fmt.Sprint(b.Max+1))
		}
	}
	for _, b := range textBoundsOf {
		values = append(values, `"`+strings.Repeat("a", b[1])+`"`, `"`+strings.Repeat("a", b[1]+1)+`"`)
	}
	slices.Sort(values)
	values = slices.Compact(values) // many fields have the same bounds

	long := map[string][]string{ // tried only in their own field; elsewhere they are just arrays
		"renewals": {renewals(lease.MaxRenewals), renewals(lease.MaxRenewals + 1)},
		"calls":    {calls(wire.MaxCalls), calls(wire.MaxCalls + 1)},
	}
	body := func(names []string, changed, value string) string {
		var members []string
		for _, name := range names {
			if name == changed && value == "" {
				continue
			}
			v := good[name]
			if name == changed {
				v = value
			}
			members = append(members, `"`+name+`":`+v)
		}
		return "{" + strings.Join(members, ",") + "}"
	}
	bodies = []string{`null`, `[]`, `"a"`, `1`, `{}`, body(append(slices.Clone(f.Names), "other"), "other", `1`)}
	for i, name := range f.Names {
		for _, value := range slices.Concat(values, long[name], []string{""}) {
			bodies = append(bodies, body(f.Names, name, value))
			if names := f.Names[:f.Required]; i >= f.Required {
				bodies = append(bodies, body(append(slices.Clone(names), name), name, value))
			}
		}
	}
	return bodies
}
