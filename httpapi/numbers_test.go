package httpapi

import (
	"fmt"
	"strings"
	"testing"
)

// numberResponse sends a request in which number replaces N, and returns the response and the calls
// to the backend. The request has the form "METHOD PATH BODY".
func numberResponse(t *testing.T, request, number string) (body, calls string) {
	t.Helper()
	words := strings.Fields(strings.Replace(request, ":N", ":"+number, 1))
	b := newFake()
	w := do(t, newServer(t, b, withControl), words[0], words[1], words[2])
	return w.Body.String(), fmt.Sprint(b.calls)
}

func TestDuration_MayHaveAnyNotationOfAWholeNumber(t *testing.T) {
	for _, request := range []string{
		`POST /v1/acquire {"name":"a","holder":"h","request_id":"r","ttl_ms":N}`,
		`POST /v1/acquire {"name":"a","holder":"h","request_id":"r","ttl_ms":100,"wait_ms":N}`,
		`POST /v1/acquire {"name":"a","holder":"h","request_id":"r","ttl_ms":100,"lock_delay_ms":N}`,
		`POST /v1/renew {"name":"a","holder":"h","ttl_ms":N,"token":4}`,
		`POST /v1/batch {"calls":[{"acquire":{"name":"a","holder":"h","request_id":"r","ttl_ms":N}}]}`,
		`POST /v1/log-level {"level":"debug","for_ms":N}`,
		`POST /v1/faults {"fault":"cut","duration_ms":N}`,
		`POST /v1/faults {"fault":"delay","duration_ms":1,"delay_ms":N}`,
		`POST /v1/faults {"fault":"delay","duration_ms":1,"delay_ms":1,"jitter_ms":N}`,
		`POST /v1/faults {"fault":"wall_shift","duration_ms":1,"shift_ms":N}`,
	} {
		_, want := numberResponse(t, request, "60000")
		for _, n := range []string{"60000.0", "60000.000", "6e4", "6.0E+4"} {
			body, calls := numberResponse(t, request, n)
			hasValue := calls != "[]" || strings.Contains(body, `_ms":60000`)
			if strings.Contains(body, "invalid_argument") || calls != want || !hasValue {
				t.Errorf("%s with %s: got %s and the calls %s, want the same as for 60000", request, n, body, calls)
			}
		}
		for _, n := range []string{"1000.5", "60000.0000000000001", "1e9", "-1e9", "1e999999999"} {
			body, calls := numberResponse(t, request, n)
			if !strings.Contains(body, "_ms must be a whole number") || !strings.Contains(body, ", not "+n+`"`) || calls != "[]" {
				t.Errorf("%s with %s: got %s and the calls %s, want a refusal that names the number", request, n, body, calls)
			}
		}
	}
}

func TestTokenInFloatingPoint_IsRefusedBecauseItMayBeRounded(t *testing.T) {
	for _, request := range []string{
		`POST /v1/acquire {"name":"a","holder":"h","ttl_ms":100.0,"reclaim":true,"reclaim_token":N}`,
		`POST /v1/renew {"name":"a","holder":"h","ttl_ms":100.0,"token":N}`,
		`POST /v1/renew-many {"holder":"h","renewals":[{"name":"a","token":N}]}`,
		`POST /v1/release {"name":"a","holder":"h","token":N}`,
		`POST /v1/batch {"calls":[{"release":{"name":"a","holder":"h","token":N}}]}`,
		`POST /v1/revoke {"name":"a","reason":"r","token":N}`,
		`PUT /v1/registers/a {"value":"v","token":N}`,
		`POST /v1/faults {"fault":"entry_limit","duration_ms":1.0,"index":N}`,
	} {
		for n, isFloat := range map[string]bool{"4.0": true, "4e0": true, "1.7988648120055e+15": true, "0": false, "-4": false, `"4.0"`: false, "4.": false} {
			body, calls := numberResponse(t, request, n)
			if !strings.Contains(body, "invalid_argument") || calls != "[]" || strings.Contains(body, "may have been rounded") != isFloat {
				t.Errorf("%s with %s: got %s and the calls %s, want a refusal (mentions rounding: %v)", request, n, body, calls, isFloat)
			}
		}
	}
}
