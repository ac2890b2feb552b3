package render

import (
	"testing"
	"time"
)

// The remaining time is rounded down to milliseconds and clamped between 0 and the TTL.
func TestRemaining_IsRoundedDownAndClamped(t *testing.T) {
	for d, want := range map[time.Duration]int64{
		-time.Second: 0, 0: 0, time.Microsecond: 0, 1999 * time.Microsecond: 1, time.Second: 1000, time.Second + 1: 1000, time.Hour: 1000,
	} {
		if got := remaining(d, time.Second); got != want {
			t.Errorf("remaining(%v) is %d, want %d", d, got, want)
		}
	}
}
