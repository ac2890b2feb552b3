package main

import (
	"bytes"
	"io"
	"testing"
	"time"

	"leasehold/examples/localredis"
	"leasehold/torture/check"
)

// serve starts a Redis server in this process.
func serve(t *testing.T) (endpoint string) {
	t.Helper()
	s, err := localredis.Start("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s.Address()
}

// The checker accepts a Redis server that keeps its data. It finds violations if the server loses its
// data, because tokens then start again and held locks become free.
func TestRun_Redis_DetectsDataLoss(t *testing.T) {
	for name, test := range map[string]struct {
		forget time.Duration
		want   check.Verdict
	}{"remembers": {0, check.Holds}, "forgets": {4 * time.Second, check.IsViolated}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := config{peer: "redis", endpoint: serve(t), duration: 10 * time.Second, forget: test.forget, seed: 1}
			report, err := run(t.Context(), cfg, io.Discard)
			if err != nil {
				t.Fatal(err)
			}
			var text bytes.Buffer
			if err := report.Write(&text); err != nil {
				t.Fatal(err)
			}
			if report.Verdict != test.want {
				t.Errorf("got %v, want %v\n%s", report.Verdict, test.want, &text)
			}
			if test.forget == 0 {
				return
			}
			for _, id := range []string{"P3", "P4", "P5b"} {
				if report.Of(id).Status != check.Violated {
					t.Errorf("the report does not show a violation of %s\n%s", id, &text)
				}
			}
		})
	}
}
