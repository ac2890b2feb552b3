package cluster

import (
	"math"
	"testing"
	"time"
)

func TestFailoverWithin_KeepsItsReleasedResults(t *testing.T) {
	for _, tt := range []struct {
		d      time.Duration
		voters int
		want   float64
	}{
		{500 * time.Millisecond, 3, 0},
		{2 * time.Second, 3, 4.0 / 9},
		{2 * time.Second, 5, 16.0 / 27},
		{2500 * time.Millisecond, 3, 121.0 / 144},
		{4 * time.Second, 5, 1},
		{4 * time.Second, 2, 0},
	} {
		if got := FailoverWithin(tt.d, time.Second, tt.voters); math.Abs(got-tt.want) > 1e-9 {
			t.Errorf("%d voters within %v: got %v, want %v", tt.voters, tt.d, got, tt.want)
		}
	}
}
