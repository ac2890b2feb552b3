package cli

import (
	"testing"
	"time"
)

// Ages are printed in a short form. A timestamp from a clock that is ahead gives 0s, not a negative
// age.
func TestAge(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for _, tt := range []struct{ stamp, want string }{
		{"2026-03-01T11:59:59.958Z", "42ms ago"},
		{"2026-03-01T11:59:47.66Z", "12.3s ago"},
		{"2026-03-01T11:56:55Z", "3m5s ago"},
		{"2026-03-01T07:54:00Z", "4h6m ago"},
		{"2026-02-27T07:54:00Z", "2d4h ago"},
		{"2026-03-01T12:00:05Z", "0s ago"},
		{"2026-03-01T13:00:00+01:00", "0s ago"},
		{"not a time", "not a time"},
	} {
		if got := age(now, tt.stamp); got != tt.want {
			t.Errorf("age of %s is %q, want %q", tt.stamp, got, tt.want)
		}
	}
}
