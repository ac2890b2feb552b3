package httpapi

import (
	"bytes"
	"encoding/json"
	"math/big"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"leasehold/httpapi/wire"
	"leasehold/httpapi/wire/decode"
	"leasehold/lease"
)

var defaultTTL = decode.MillisBounds(DefaultConfig().MinTTL, DefaultConfig().MaxTTL)

// Every body that a decoder accepts is valid UTF-8, has only valid fields, and decodes to the same
// values as with encoding/json. Every rejection names a field.
func FuzzDecode(f *testing.F) {
	for _, tc := range invalidRequests {
		if len(tc.body) < 1000 {
			f.Add([]byte(tc.body))
		}
	}
	f.Add([]byte(` { "token" : 1 , "value" : "\u00e9\ud83d\ude00\n" , "holder" : "h" , "name":"jobs\/a","ttl_ms":100 } `))
	f.Add([]byte(`{"name":"a","holder":"h","ttl_ms":86400000,"reclaim":false,"value":"","request_id":"r"}`))
	f.Add([]byte(`{"name":"a","holder":"h","ttl_ms":100,"wait_ms":2000,"lock_delay_ms":300,"slots":4,"reclaim":true,"reclaim_token":7}`))
	f.Add([]byte(`{"name":"a","holder":"h","ttl_ms":60000.0,"wait_ms":0.0,"lock_delay_ms":0.25E+3}`))
	f.Add([]byte(`{"value":"v","token":7,"lease":"jobs/a"}`))
	f.Add([]byte(`{"name":"a","token":7,"reason":"stuck since noon"}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		a, errA := decode.Acquire(body, defaultTTL)
		var wa wire.AcquireRequest
		if checkDecoded(t, body, errA, &wa) {
			want := lease.Acquire{
				Name: wa.Name, Holder: wa.Holder, RequestID: wa.RequestID,
				TTL: time.Duration(wa.TTLMillis) * time.Millisecond, Value: wa.Value, Reclaim: wa.Reclaim, ReclaimToken: wa.ReclaimToken,
				Wait:      time.Duration(wa.WaitMillis) * time.Millisecond,
				LockDelay: time.Duration(wa.LockDelayMillis) * time.Millisecond,
				Slots:     wa.Slots,
			}
			if a != want || a.TTL < 100*time.Millisecond || a.TTL > 24*time.Hour || lease.CheckName(a.Name) != nil || lease.CheckHolder(a.Holder) != nil {
				t.Errorf("%q: got %+v, want %+v", body, a, want)
			}
		}
		r, errR := decode.Renew(body, defaultTTL)
		var wr wire.RenewRequest
		if checkDecoded(t, body, errR, &wr) {
			value := r.Value
			r.Value = nil
			want := lease.Renew{Name: wr.Name, Holder: wr.Holder, Token: wr.Token, TTL: time.Duration(wr.TTLMillis) * time.Millisecond}
			if r != want || (value == nil) != (wr.Value == nil) || value != nil && *value != *wr.Value || r.Token == 0 {
				t.Errorf("%q: got %+v, want %+v", body, r, want)
			}
		}
		rel, errRel := decode.Release(body)
		var wrel wire.ReleaseRequest
		if checkDecoded(t, body, errRel, &wrel) && (rel != lease.Release(wrel) || rel.Token == 0) {
			t.Errorf("%q: got %+v, want %+v", body, rel, wrel)
		}
		rev, errRev := decode.Revoke(body)
		var wrev wire.RevokeRequest
		if checkDecoded(t, body, errRev, &wrev) && (rev != (lease.Revoke{Name: wrev.Name, Token: wrev.Token, Reason: wrev.Reason}) || rev.Token == 0 || rev.Check() != nil) {
			t.Errorf("%q: got %+v, want %+v", body, rev, wrev)
		}
		w, errW := decode.Write("a", body)
		var ww wire.WriteRequest
		if checkDecoded(t, body, errW, &ww) {
			want := lease.Write{Register: "a", Value: ww.Value, Token: ww.Token, Lease: ww.Lease, Unfenced: ww.Unfenced}
			if w != want || w.Check() != nil {
				t.Errorf("%q: got %+v, want %+v", body, w, want)
			}
		}
	})
}

// checkDecoded checks a decoder's error for a body. If the decoder accepted the body, checkDecoded
// also decodes it with encoding/json, so that the caller can compare the results.
func checkDecoded(t *testing.T, body []byte, err error, into any) (accepted bool) {
	t.Helper()
	if err != nil {
		if p, _ := problem(err); p.Status != 400 || p.Field == "" || p.Detail == "" {
			t.Errorf("%q: rejected with %#v, want a 400 with a field and a detail", body, err)
		}
		return false
	}
	if !utf8.Valid(body) {
		t.Errorf("%q: accepted, but is not valid UTF-8", body)
	}
	// encoding/json reads an integer only from plain digits, so math/big rewrites the durations.
	var fields map[string]any
	generic := json.NewDecoder(bytes.NewReader(body))
	generic.UseNumber()
	if err := generic.Decode(&fields); err != nil || !json.Valid(body) {
		t.Fatalf("%q: accepted, but is not valid JSON: %v", body, err)
	}
	for name, value := range fields {
		if n, ok := value.(json.Number); ok && strings.HasSuffix(name, "_ms") {
			if exact, ok := new(big.Rat).SetString(n.String()); ok {
				fields[name] = json.Number(exact.RatString())
			} else {
				fields[name] = 0 // only 0 is within bounds with an exponent that big.Rat refuses
			}
		}
	}
	plain, _ := json.Marshal(fields) // an invalid number leaves plain empty, which fails below
	d := json.NewDecoder(bytes.NewReader(plain))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		t.Errorf("%q: accepted, but encoding/json says %v", body, err)
	}
	return true
}

// BenchmarkDecodeAcquire measures the decoding of a typical acquire.
func BenchmarkDecodeAcquire(b *testing.B) {
	body := []byte(`{"name":"jobs/nightly-report","holder":"worker-17.example.com:4711","ttl_ms":10000,"request_id":"r-0123456789abcdef0123456789abcdef"}`)
	b.SetBytes(int64(len(body)))
	b.ReportAllocs()
	for b.Loop() {
		if _, err := decode.Acquire(body, defaultTTL); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkDecodeAcquireEncodingJSON decodes the same body with the far less strict encoding/json,
// for comparison.
func BenchmarkDecodeAcquireEncodingJSON(b *testing.B) {
	body := []byte(`{"name":"jobs/nightly-report","holder":"worker-17.example.com:4711","ttl_ms":10000,"request_id":"r-0123456789abcdef0123456789abcdef"}`)
	b.SetBytes(int64(len(body)))
	b.ReportAllocs()
	for b.Loop() {
		var a wire.AcquireRequest
		if err := json.Unmarshal(body, &a); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkServeAcquire measures the handling of an acquire, without the network and with a fake
// backend.
func BenchmarkServeAcquire(b *testing.B) {
	s := newServer(b, newFake())
	b.ReportAllocs()
	for b.Loop() {
		if w := do(b, s, "POST", "/v1/acquire", acquireBody); w.Code != 200 {
			b.Fatal(w.Code)
		}
	}
}
