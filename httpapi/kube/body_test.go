package kube_test

import (
	"strings"
	"testing"

	"leasehold/httpapi/kube"
)

// client-go sends protobuf by default, or JSON if it is configured to. Read returns the same Body
// for both.
func TestRead(t *testing.T) {
	want := kube.Body{Name: "b", UID: "97", Holder: "me", Seconds: 15}
	for _, body := range []string{
		"k8s\x00\n\x1f\n\x16coordination.k8s.io/v1\x12\x05Lease\x12,\n\x16\n\x01b\x12\x00\x1a\x01a\"\x00*\x02972\x02998\x00B\x00\x12\x12\n\x02me\x10\x0f\x1a\x04\b\x01\x10\x00\"\x04\b\x01\x10\x00\x1a\x00\"\x00",
		`{"kind":"Lease","metadata":{"name":"b","uid":"97","labels":{"name":"c"}},"spec":{"holderIdentity":"me","leaseDurationSeconds":15}}`,
	} {
		if got, err := kube.Read([]byte(body)); got != want || err != nil {
			t.Errorf("%q: got %+v, %v, want %+v", body, got, err, want)
		}
	}
	for _, body := range []string{"", "k8s\x00\x12\xff", "[]", `{"spec":{"leaseDurationSeconds":"15"}}`} {
		if got, err := kube.Read([]byte(body)); err == nil {
			t.Errorf("Read(%q) returned %+v, want an error", body, got)
		}
	}
}

func TestReadDelete(t *testing.T) {
	for body, want := range map[string]kube.Body{
		"": {},
		`{"kind":"DeleteOptions","apiVersion":"v1","propagationPolicy":"Background"}`: {},
		`{"preconditions":{"uid":"7"},"dryRun":["All"]}`:                              {UID: "7", DryRun: true},
		"k8s\x00\x12\x0a\x12\x03\x0a\x017\x2a\x03All":                                 {UID: "7", DryRun: true},
	} {
		if got, err := kube.ReadDelete([]byte(body)); got != want || err != nil {
			t.Errorf("%q: got %+v, %v, want %+v", body, got, err, want)
		}
	}
	for _, body := range []string{
		`{"preconditions":{"resourceVersion":"9"}}`, "k8s\x00\x12\x05\x12\x03\x12\x019",
	} {
		if got, err := kube.ReadDelete([]byte(body)); err == nil || !strings.Contains(err.Error(), "resourceVersion") {
			t.Errorf("%q: got %+v, %v, want an error that names resourceVersion", body, got, err)
		}
	}
}

func FuzzReadKube(f *testing.F) {
	f.Add([]byte("k8s\x00\x12\x05\x0a\x03\x0a\x01b"))
	f.Add([]byte(`{"metadata":{"name":"b"}}`))
	f.Fuzz(func(_ *testing.T, body []byte) {
		_, _ = kube.Read(body)
		_, _ = kube.ReadDelete(body)
	})
}
