package httpapi

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"leasehold/cluster"
	"leasehold/faults"
	"leasehold/httpapi/wire"
	"leasehold/httpapi/wire/decode"
	"leasehold/internal/strictjson"
	"leasehold/lease"
)

// openapi.yaml agrees with what can be read from the code: the routes, the parameters, and the
// fields and bounds of requests. TestOpenAPI_EveryResponse compares it with real responses.
func TestOpenAPI(t *testing.T) {
	for _, mismatch := range described(t).mismatches(t) {
		t.Error(mismatch)
	}
}

// Every node serves openapi.yaml.
func TestOpenAPI_IsServed(t *testing.T) {
	w := do(t, newServer(t, newFake()), "GET", "/openapi.yaml", "")
	if w.Code != 200 || w.Header().Get("Content-Type") != "application/yaml" || w.Body.String() != openAPISpec {
		t.Errorf("got %d %s and %d bytes, want 200 with the embedded YAML", w.Code, w.Header().Get("Content-Type"), w.Body.Len())
	}
	checkNodeHeaders(t, w.Header())
}

// In GET /, an endpoint names the fields of its body, or else its query parameters, in parentheses.
func TestOpenAPI_AgreesWithTheListOfEndpoints(t *testing.T) {
	d := described(t)
	lists := regexp.MustCompile(`\(([\w, ]*?)(?:; )?(?:optional: ([\w, ]+))?\)`)
	words := regexp.MustCompile(`\w+`)
	for _, rt := range routes {
		if rt.pattern == faultsPath || rt.pattern == "/version" {
			continue // The first refers to the manual, and the second ignores its parameter.
		}
		key := keyOf(rt)
		var required, all []string
		if request, hasBody := requestTypes[key]; hasBody {
			schema := d.node("components", "schemas", request.schema)
			required = texts(schema["required"])
			all = slices.Collect(maps.Keys(schema["properties"].(map[string]any)))
		} else {
			for parameter := range d.operations[key].parameters {
				if name, inQuery := strings.CutPrefix(parameter, "query "); inQuery && name != "via" {
					all = append(all, name)
				}
			}
		}
		var listedRequired, listed []string
		if match := lists.FindStringSubmatch(rt.help); match != nil {
			listedRequired = words.FindAllString(match[1], -1)
			listed = words.FindAllString(match[1]+" "+match[2], -1)
		}
		for _, mismatch := range append(differ(key, listed, all), differ(key+": required", listedRequired, required)...) {
			t.Error(mismatch)
		}
	}
}

// mismatches lists every difference between openapi.yaml and the code.
func (d *document) mismatches(t testing.TB) (all []string) {
	for _, check := range []func(testing.TB, *document) []string{
		routeMismatches, parameterMismatches, requestMismatches, exampleMismatches,
	} {
		all = append(all, check(t, d)...)
	}
	return all
}

// differ reports the items that are in only one of the two lists.
func differ(what string, described, actual []string) (mismatches []string) {
	for _, x := range described {
		if !slices.Contains(actual, x) {
			mismatches = append(mismatches, fmt.Sprintf("%s: %q is described and does not exist", what, x))
		}
	}
	for _, x := range actual {
		if !slices.Contains(described, x) {
			mismatches = append(mismatches, fmt.Sprintf("%s: %q exists and is not described", what, x))
		}
	}
	return mismatches
}

// keyOf returns the name of a route as openapi.yaml spells it.
func keyOf(rt route) string {
	return rt.method + " " + strings.NewReplacer("...", "", "{$}", "").Replace(rt.pattern)
}

func routeMismatches(_ testing.TB, d *document) []string {
	var actual []string
	for _, rt := range routes {
		actual = append(actual, keyOf(rt)+" "+rt.role.String())
	}
	var described []string
	for name, o := range d.operations {
		described = append(described, name+" "+o.role)
	}
	return differ("calls", described, actual)
}

// These maps have the bounds of integers and strings, by the name of the field or parameter.
var (
	intBoundsOf = map[string]strictjson.Bounds{
		"ttl_ms": defaultTTL, "wait_ms": decode.WaitBounds, "lock_delay_ms": decode.LockDelayBounds, "token": decode.AnyToken, "reclaim_token": decode.AnyToken, "slots": decode.SlotsBounds,
		"duration_ms": {Min: 1, Max: uint64(faults.DurationLimit.Milliseconds())}, "delay_ms": {Min: 1, Max: uint64(faults.MaxDelay.Milliseconds())},
		"jitter_ms": {Min: 1, Max: uint64(faults.MaxDelay.Milliseconds())}, "percent": {Min: 1, Max: 200}, "for_ms": logLevelBounds, "count": {Min: 1, Max: faults.MaxCount}, "index": {Min: 1, Max: 1<<53 - 1},
		"limit": {Min: 1, Max: cluster.MaxPage}, "since": decode.AnyIndex, "from": decode.AnyIndex, "Last-Event-ID": decode.AnyIndex, decode.UnrenewedHeader: decode.AnyIndex,
	}
	// ownBoundsOf overrides intBoundsOf for parameters that have a different meaning on one route.
	ownBoundsOf  = map[string]map[string]strictjson.Bounds{"GET " + tracePath: {"after": decode.AnyIndex, "limit": traceLimit}}
	textBoundsOf = map[string][2]int{
		"name": {1, lease.MaxNameLen}, "lease": {1, lease.MaxNameLen}, "prefix": {0, lease.MaxNameLen}, "after": {0, lease.MaxNameLen},
		"holder": {1, lease.MaxHolderLen}, "request_id": {1, lease.MaxRequestIDLen}, "value": {0, lease.MaxValueLen}, "reason": {1, lease.MaxReasonLen},
		"path": {1, faults.MaxPath}, "id": {1, maxFaultID}, "to": {1, 64},
	}
)

const (
	maxShift = int64(faults.MaxShift / time.Millisecond)
	maxPeers = faults.MaxPeers
)

// boundMismatches compares the bounds in the schema of a field or parameter with the bounds in the
// code.
func boundMismatches(d *document, where, name string, schema map[string]any) (mismatches []string) {
	s := d.resolved(schema)
	check := func(keyword string, want any) {
		if got := fmt.Sprint(s[keyword]); got != fmt.Sprint(want) && (s[keyword] != nil || fmt.Sprint(want) != "0") {
			mismatches = append(mismatches, fmt.Sprintf("%s: %s of %s is %s, want %v", where, keyword, name, got, want))
		}
	}
	i, isInt := intBoundsOf[name]
	if own, ok := ownBoundsOf[where][name]; ok {
		i, isInt = own, true
	}
	switch {
	case isInt:
		check("type", "integer")
		check("minimum", i.Min)
		check("maximum", i.Max)
	case name == "reclaim", name == "unfenced":
		check("type", "boolean")
	case name == "shift_ms":
		check("type", "integer")
		check("minimum", -maxShift)
		check("maximum", maxShift)
	case name == "fault", name == "direction", name == "level", name == "action": // enums
	case name == "peers":
		check("type", "array")
		check("minItems", 1)
		check("maxItems", maxPeers)
	case name == "renewals":
		check("type", "array")
		check("minItems", 1)
		check("maxItems", lease.MaxRenewals)
		items := d.resolved(s["items"].(map[string]any))
		return append(mismatches, bodyMismatches(d, where+": renewals", items, decode.RenewalFields)...)
	case name == "calls":
		check("type", "array")
		check("minItems", 1)
		check("maxItems", wire.MaxCalls)
		items := d.resolved(s["items"].(map[string]any))
		return append(mismatches, bodyMismatches(d, where+": calls", items, decode.CallFields)...)
	case name == "acquire", name == "renew", name == "release": // the bodies of other calls
	case name == "consistency":
		return differ(where+": consistency", texts(s["enum"]), []string{string(cluster.Linearizable), string(cluster.Stale)})
	case name == via, name == "timeout", name == "node":
		check("type", "string")
	default:
		text, known := textBoundsOf[name]
		if !known {
			return []string{fmt.Sprintf("%s: this test does not know the bounds of %s", where, name)}
		}
		check("type", "string")
		check("minLength", text[0])
		check("maxLength", text[1])
	}
	return mismatches
}

func parameterMismatches(_ testing.TB, d *document) (mismatches []string) {
	for _, rt := range routes {
		o := d.operations[keyOf(rt)]
		if o == nil {
			continue
		}
		actual := []string{"query " + via}
		for _, name := range rt.query {
			actual = append(actual, "query "+name)
		}
		var required []string
		if _, rest, inPath := strings.Cut(rt.pattern, "{"); inPath && rest != "$}" {
			name, _, _ := strings.Cut(rest, ".")
			actual, required = append(actual, "path "+name), append(required, "path "+name)
		}
		if rt.pattern == "/v1/events" {
			actual = append(actual, "header Last-Event-ID")
		}
		if rt.pattern == renewPath {
			actual = append(actual, "header "+decode.UnrenewedHeader)
		}
		mismatches = append(mismatches, differ(keyOf(rt)+": parameters", slices.Collect(maps.Keys(o.parameters)), actual)...)
		mismatches = append(mismatches, differ(keyOf(rt)+": required parameters", o.required, required)...)
		for name, schema := range o.parameters {
			_, name, _ := strings.Cut(name, " ")
			mismatches = append(mismatches, boundMismatches(d, keyOf(rt), name, schema)...)
		}
	}
	// Compare the default values of parameters.
	size, _ := new(call).pageSize()
	from, _ := new(call).integer("from", decode.AnyIndex, 0)
	as, _ := new(call).consistency()
	for key, want := range map[string]any{"GET /v1/leases query limit": size, "GET /v1/log query from": from, "GET /v1/trace query limit": defaultTraceLimit, "GET /v1/leases/{name} query consistency": as} {
		call, name, _ := strings.Cut(key, " query ")
		if o := d.operations[call]; o != nil {
			if got := d.resolved(o.parameters["query "+name])["default"]; fmt.Sprint(got) != fmt.Sprint(want) {
				mismatches = append(mismatches, fmt.Sprintf("%s: the default is %v, want %v", key, got, want))
			}
		}
	}
	return mismatches
}

// requestTypes describes the body of each route: the fields that its decoder knows, the name of its
// schema, and the decoder.
var requestTypes = map[string]struct {
	fields strictjson.Fields
	schema string
	decode func([]byte) error
}{
	"POST /v1/faults":     {faultFields, "FaultRequest", func(b []byte) error { _, err := faults.Parse(b); return err }},
	"POST /v1/control":    {controlFields, "ControlRequest", func(b []byte) error { _, err := decodeControl(b); return err }},
	"POST /v1/log-level":  {logLevelFields, "LogLevelRequest", func(b []byte) error { _, err := decodeLogLevel(b); return err }},
	"POST /v1/acquire":    {decode.AcquireFields, "AcquireRequest", func(b []byte) error { _, err := decode.Acquire(b, defaultTTL); return err }},
	"POST /v1/renew":      {decode.RenewFields, "RenewRequest", func(b []byte) error { _, err := decode.Renew(b, defaultTTL); return err }},
	"POST /v1/renew-many": {decode.RenewManyFields, "RenewManyRequest", func(b []byte) error { _, err := decode.RenewMany(b); return err }},
	"POST /v1/batch": {decode.BatchFields, "BatchRequest", func(b []byte) error {
		calls, err := decode.Batch(b, defaultTTL)
		for _, one := range calls {
			err = cmp.Or(err, one.Err)
		}
		return err
	}},
	"POST /v1/release":     {decode.ReleaseFields, "ReleaseRequest", func(b []byte) error { _, err := decode.Release(b); return err }},
	"POST /v1/revoke":      {decode.RevokeFields, "RevokeRequest", func(b []byte) error { _, err := decode.Revoke(b); return err }},
	"POST /v1/remove-node": {removeNodeFields, "RemoveNodeRequest", func(b []byte) error { _, err := decodeNodeID(b, removeNodeFields); return err }},
	"POST /v1/transfer":    {transferFields, "TransferRequest", func(b []byte) error { _, err := decodeNodeID(b, transferFields); return err }},
	"PUT /v1/registers/{name}": {decode.WriteFields, "WriteRequest", func(b []byte) error {
		_, err := decode.Write("a", b)
		return err
	}},
}

// faultFields is the union of the fields of all kinds of faults.
var faultFields = strictjson.Fields{
	Names:    []string{"fault", "duration_ms", "peers", "direction", "delay_ms", "jitter_ms", "percent", "count", "path", "shift_ms", "index"},
	Required: 2,
}

func requestMismatches(_ testing.TB, d *document) (mismatches []string) {
	for key, o := range d.operations {
		request, takes := requestTypes[key]
		if takes != (o.method != "GET" && o.method != "DELETE" && o.path != timeoutPath && o.path != compactPath) {
			mismatches = append(mismatches, fmt.Sprintf("%s: this test does not know its body", key))
		}
		if takes != (o.body != nil) {
			mismatches = append(mismatches, fmt.Sprintf("%s: a body is described: %v, want %v", key, o.body != nil, takes))
		}
		if !takes {
			continue
		}
		schema := d.node("components", "schemas", request.schema)
		at := []string{"paths", o.path, strings.ToLower(o.method), "requestBody"}
		if ref := d.node(append(at, "content", "application/json", "schema")...)["$ref"]; ref != "#/components/schemas/"+request.schema || d.node(at...)["required"] != true {
			mismatches = append(mismatches, fmt.Sprintf("%s: its body is %v, want a required %s", key, ref, request.schema))
		}
		mismatches = append(mismatches, bodyMismatches(d, key, schema, request.fields)...)
	}
	return mismatches
}

// bodyMismatches compares the schema of an object with the fields that its decoder
// knows.
func bodyMismatches(d *document, where string, schema map[string]any, known strictjson.Fields) (mismatches []string) {
	properties, _ := schema["properties"].(map[string]any)
	mismatches = append(mismatches, differ(where+": fields", slices.Collect(maps.Keys(properties)), known.Names)...)
	mismatches = append(mismatches, differ(where+": required fields", texts(schema["required"]), known.Names[:known.Required])...)
	if schema["additionalProperties"] != false {
		mismatches = append(mismatches, where+": other fields are refused, which is not described")
	}
	for name, property := range properties {
		mismatches = append(mismatches, boundMismatches(d, where, name, property.(map[string]any))...)
	}
	return mismatches
}

// codes lists the described error codes as "STATUS CODE".
func (d *document) codes() (all []string) {
	d.eachReply(func(_ string, status int, r *reply) {
		for _, code := range r.codes {
			all = append(all, fmt.Sprint(status, " ", code))
		}
	})
	return all
}

func (d *document) eachReply(do func(where string, status int, r *reply)) {
	for status, r := range d.elsewhere {
		do(fmt.Sprint(status), status, r)
	}
	for key, o := range d.operations {
		for status, r := range o.replies {
			do(fmt.Sprint(key, " ", status), status, r)
		}
	}
}

// exampleMismatches checks that each example matches its schema.
func exampleMismatches(_ testing.TB, d *document) (mismatches []string) {
	d.eachReply(func(where string, _ int, r *reply) {
		for name, example := range r.examples {
			if r.schema == nil || r.schema.Validate(example.(map[string]any)["value"]) != nil {
				mismatches = append(mismatches, fmt.Sprintf("%s: the example %s is not as described", where, name))
			}
		}
	})
	return mismatches
}
