package httpapi

import (
	"regexp"
	"strings"
	"testing"
	"unicode"

	"leasehold/lease"
)

func TestInvalidJSON_ShowsTheBodyAndAnExample(t *testing.T) {
	s := newServer(t, newFake())
	for body, want := range map[string]string{
		`{"name":"a","holder":"h","token":}`: `received: {"name":"a","holder":"h","token":} (`,
		`name=a`:                             "received: name=a (",
		"[\x1b[2J\n\u202e\xff":               "received: [\ufffd[2J \ufffd\ufffd (",
		"[" + strings.Repeat("é", maxBody/3): "é\ufffd… (",
	} {
		p := problemIn(t, do(t, s, "POST", "/v1/renew", body))
		if p.Code != "invalid_argument" || !strings.Contains(p.Detail, want) || !strings.Contains(p.Detail, exampleBodies["/v1/renew"]) {
			t.Errorf("%.40q: got %s: %s; want %q and the example", body, p.Code, p.Detail, want)
		}
		if len(p.Detail) > 500 || strings.ContainsFunc(p.Detail, func(r rune) bool { return !unicode.IsPrint(r) }) {
			t.Errorf("%.40q: the detail is too long or not printable: %q", body, p.Detail)
		}
	}

	p := problemIn(t, do(t, s, "POST", "/v1/renew", `{"name":"a","holder":"h"}`))
	if p.Field != "token" || strings.Contains(p.Detail, "received") || !strings.Contains(p.Detail, "GET /v1/leases/NAME") {
		t.Errorf("valid JSON without a token: got %+v, want a hint on how to find the token, without the body", p)
	}
}

func TestMangledBody_GetsTheFormThatWorksOnWindows(t *testing.T) {
	s := newServer(t, newFake())
	for _, tc := range []struct{ path, body, want string }{
		{"/v1/acquire", `'{name:a,holder:alice}'`, `-d "{\"name\":\"jobs/a\",`},
		{"/v1/renew", `'{name:`, `-d "{\"name\":\"jobs/a\",`}, // cmd.exe has split the body at a space
		{"/v1/transfer", `'{"to":"n2"}'`, `-d "{\"to\":\"n2\"}"`},
		{"/v1/release", `{name:a,holder:alice}`, `-d '{\"name\":\"jobs/a\",`},
		{"/v1/batch", ` { calls: [] }`, `-d '{\"calls\":[{\"acquire\":`},
	} {
		p := problemIn(t, do(t, s, "POST", tc.path, tc.body))
		if p.Code != "invalid_argument" || !strings.Contains(p.Detail, tc.want) || strings.Contains(p.Detail, `-d '{"`) {
			t.Errorf("%s with %s: got %s: %s; want only the form %s", tc.path, tc.body, p.Code, p.Detail, tc.want)
		}
	}
}

func TestTrailingSlash_IsNamedIfTheRouteExistsWithoutIt(t *testing.T) {
	s := newServer(t, newFake())
	for _, rt := range routes {
		path := strings.NewReplacer("{$}", "v1/status/", "{", "", "...}", "").Replace(rt.pattern) // "/" stands in for two slashes
		p := problemIn(t, do(t, s, rt.method, path+"/", ""))
		if want := "slash, so that the path ends with " + strings.TrimSuffix(path, "/") + ")"; !strings.Contains(p.Detail, want) {
			t.Errorf("%s %s/: got %q, want %q", rt.method, path, p.Detail, want)
		}
	}
	for _, path := range []string{"/v1/nope/", "/v1/requests/", "/v1//status/", "//"} {
		if p := problemIn(t, do(t, s, "GET", path, "")); strings.Contains(p.Detail, "trailing slash") {
			t.Errorf("GET %s: got %q, want no hint, because no route has that path", path, p.Detail)
		}
	}
}

func TestMalformedBody_GetsOnlyTheHintThatItsTextSupports(t *testing.T) {
	const (
		cmd, powerShell, pasted = "cmd.exe ignores single quotes", "the double quotes are missing", "remove the backslashes"
		single, empty, none     = "JSON needs double quotes", "a value is missing", "a valid example is"
		variable                = "a shell does not expand a variable"
	)
	s := newServer(t, newFake())
	for _, tc := range []struct{ body, want string }{
		{`{'name':'a','holder':'alice','ttl_ms':60000}`, single},
		{` { 'name': "it's" }`, single},
		{`{"name":"a","holder":'alice'}`, single},
		{`{name:'a'}`, single},
		{`[{'name':'a'}]`, single},
		{`'{name:a,holder:alice}'`, cmd},
		{`'{"name":"a"}'`, cmd},
		{`{name:a,holder:alice}`, powerShell},
		{`{name: a, holder: o'brien}`, powerShell},
		{`{\"name\":\"a\",\"value\":\"b: 'c'\"}`, pasted},
		{`{"name":"a","ttl_ms":}`, empty},
		{`{"ttl_ms": ,"name":"a"}`, empty},
		{`{"name":"a","value":"b: 'c', \"d\":,",}`, none},
		{`{"name":"a","value":"b: 'c`, none},
		{`{"name":"a" "holder":"alice"}`, none},
		{`{"name":"a","ttl_ms":$TTL}`, variable},
		{`{"ttl_ms": ${TTL}000}`, variable},
		{`{"ttl_ms":$((2 * 1000))}`, variable},
		{`$BODY`, variable},
		{`{"value":"price:$5",}`, none},
		{`{"ttl_ms":5$}`, none},
		{`{name:"a"}`, none},
		{`{`, none},
		{`{}}`, none},
		{`{1,2}`, none},
		{`name=a&holder=alice`, none},
	} {
		p := problemIn(t, do(t, s, "POST", "/v1/acquire", tc.body))
		if p.Code != "invalid_argument" || !strings.Contains(p.Detail, " ("+tc.want) {
			t.Errorf("%s: got %s: %s; want a hint that begins with %q", tc.body, p.Code, p.Detail, tc.want)
		}
		if (tc.want == single || tc.want == none) && strings.Contains(strings.ToLower(p.Detail), "shell") {
			t.Errorf("%s: got %s; want no advice about a shell", tc.body, p.Detail)
		}
	}
}

func TestLongMalformedBody_GetsOnlyATrueHintAboutItsStart(t *testing.T) {
	check := func(body, want string) {
		t.Helper()
		if got := quotingHint(body, "{}"); !strings.HasPrefix(got, " ("+want) {
			t.Errorf("%.12s…%s (%d bytes): got %q, want %q", body, body[len(body)-24:], len(body), got, want)
		}
	}
	const none = "a valid example is"
	check(`{"name":"`+strings.Repeat("a", 1024)+`","ttl_ms":}`, none)
	for length := 980; length < 1030; length++ { // the examined part ends at each byte after the name
		name := strings.Repeat("a", length)
		check(`{name:`+name+`,holder:"alice"}`, none)
		check(`{"name":"`+name+`:$A, 'b' \":, é\\","ttl_ms": 1,}`, none)
		check(`{name:`+name+`,holder:alice}`, "the double quotes are missing")
	}
}

func TestRead_IsNeverAdvisedToWrite(t *testing.T) {
	s := newServerWithEveryRoute(t, newRegisterFake())
	write := regexp.MustCompile(`PUT|POST|DELETE| -d `)
	for _, rt := range routes {
		if rt.method != "GET" {
			continue
		}
		path := strings.NewReplacer("{$}", "", "{", "", "...}", "").Replace(rt.pattern)
		for _, fields := range bodyFields {
			for _, field := range fields {
				target := path + "?" + field + "=7&other=1"
				for _, method := range []string{"GET", "HEAD"} {
					if w := do(t, s, method, target, ""); w.Code != 400 || write.MatchString(w.Body.String()) {
						t.Errorf("%s %s: got %d %s; want 400 without advice to write", method, target, w.Code, w.Body)
					}
				}
			}
		}
	}
}

// The test takes each example from the bytes that curl shows, and follows the advice that goes with it.
func TestFieldsInURL_LeadToAnExampleThatWorks(t *testing.T) {
	example := regexp.MustCompile(`JSON body.* -X (\w+) -d '([^']*)' if you leave out the backslashes`)
	for key, request := range requestTypes {
		method, path, _ := strings.Cut(strings.Replace(key, "{name}", "a", 1), " ")
		var backend Backend = fakeWithMembers("n2")
		if method == "PUT" {
			backend = newRegisterFake()
		}
		s := newServerWithEveryRoute(t, backend)
		for _, attempt := range []string{"GET", "POST", method} {
			if attempt == "GET" && do(t, s, "GET", path, "").Code != 405 {
				continue // a read gets no example
			}
			target := path + "?other=1&" + request.fields.Names[0] + "=%27$(reboot)"
			shown := do(t, s, attempt, target, "").Body.String()
			match := example.FindStringSubmatch(shown)
			if match == nil || strings.Contains(shown, "reboot") {
				t.Errorf("%s %s: got %s; want an example with a JSON body, and without the value from the URL", attempt, target, shown)
				continue
			}
			if w := do(t, s, match[1], path, strings.ReplaceAll(match[2], `\`, "")); w.Code != 200 {
				t.Errorf("%s %s with the example %s: got %d %s, want 200", match[1], path, match[2], w.Code, w.Body)
			}
		}
	}
}

func TestFieldsInURL_AreNamedOnlyIfTheBodyHasThem(t *testing.T) {
	s := newServer(t, newFake())
	for _, tc := range []struct {
		method, target string
		status         int
		field, hint    string
	}{
		{"GET", "/v1/acquire?name=a&ttl_ms=1000", 405, "", "A POST takes name in a JSON body"},
		{"POST", "/v1/acquire?request_id=r&wait_ms=1000", 400, "wait_ms", "A POST takes wait_ms in a JSON body"},
		{"GET", "/v1/registers/a?value=v", 400, "value", ""},
		{"PUT", "/v1/registers/a?value=v", 400, "value", "A PUT takes value in a JSON body"},
		{"GET", "/v1/acquire?request_id=r", 405, "", ""}, // also a parameter
		{"POST", "/v1/acquire?ttl=5", 400, "ttl", "A POST takes its fields in a JSON body"},
		{"POST", "/v1/release?ttl_ms=1000", 400, "ttl_ms", "A POST takes its fields in a JSON body"},
		{"DELETE", "/v1/acquire?name=a", 405, "", ""},
		{"GET", "/v1/leases?name=a", 400, "name", ""},
		{"POST", "/v1/control?node=n1", 404, "", ""}, // the route is off
	} {
		p := problemIn(t, do(t, s, tc.method, tc.target, ""))
		if p.Status != tc.status || p.Field != tc.field || !strings.Contains(p.Detail, tc.hint) || tc.hint == "" && strings.Contains(p.Detail, "body") {
			t.Errorf("%s %s: got %d for the field %q: %s; want %d for %q with the hint %q", tc.method, tc.target, p.Status, p.Field, p.Detail, tc.status, tc.field, tc.hint)
		}
	}
}

func TestWrongToken_IsCalledAMistakeOnlyIfTheSenderHoldsTheLease(t *testing.T) {
	holder := fakeLease.Grant.Holder
	for name, tc := range map[string]struct {
		ended   *lease.Ended
		holder  string
		mistake bool
	}{
		"unknown token of the holder":     {nil, holder, true},
		"ended grant of the holder":       {fakeEnded, holder, false},
		"unknown token of another client": {nil, "other", false},
	} {
		p, _ := problem(refusal(tc.ended, fakeLease, lease.Event{Cause: lease.ErrLost, Token: 9, Holder: tc.holder}))
		if p.Status != 410 || p.Code != "lease_lost" || !strings.Contains(p.Detail, "stop the work") ||
			strings.Contains(p.Detail, "mistyped") != tc.mistake {
			t.Errorf("%s: got %d %s: %s; want 410 lease_lost (mentions a mistyped token: %v)", name, p.Status, p.Code, p.Detail, tc.mistake)
		}
	}
}

// The test reads the bytes that curl shows, not the decoded detail.
func TestExampleInAnError_ExplainsItsBackslashes(t *testing.T) {
	s := newServer(t, newFake())
	for _, tc := range []struct{ path, mistake string }{
		{"/v1/acquire", "name=a&holder=<b>"},
		{"/v1/renew", "'{name:a}'"},
		{"/v1/release", "{name:a}"},
		{"/v1/batch", "{calls:[]}"},
		{"/v1/transfer", ""},
	} {
		shown := do(t, s, "POST", tc.path, tc.mistake).Body.String()
		example := regexp.MustCompile(`\{\\.*?\}`).FindString(shown)
		if example == "" || !strings.Contains(shown, "leave out the backslashes") || strings.Contains(shown, `\u00`) {
			t.Errorf("%s with %q: got %s; want an example whose escapes are explained", tc.path, tc.mistake, shown)
		}
		withSpaces := strings.Replace(example, "{", " {\n ", 1)
		for _, pasted := range []string{example, withSpaces, `"` + example + `"`} {
			if got := do(t, s, "POST", tc.path, pasted).Body.String(); !strings.Contains(got, "remove the backslashes") {
				t.Errorf("%s with %s: got %s; want the advice to remove the backslashes", tc.path, pasted, got)
			}
		}
	}

	_, body, _ := strings.Cut(do(t, s, "GET", "/", "").Body.String(), " -d '")
	if w := do(t, s, "POST", "/v1/acquire", strings.TrimSuffix(body, "'\n")); w.Code != 200 {
		t.Errorf("the command at the end of GET /: got %d %s, want 200", w.Code, w.Body)
	}
}
