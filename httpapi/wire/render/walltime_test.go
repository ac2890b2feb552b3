package render

import (
	"math"
	"testing"
	"time"
)

func TestWallTime_HasThreeDecimalPlaces(t *testing.T) {
	for _, ms := range []int64{1, 10, 100, 999, 1000, 1_798_548_123_045, -1, -1001, math.MaxInt64, math.MinInt64} {
		want := time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z07:00")
		if got := WallTime(ms); got != want {
			t.Errorf("WallTime(%d) = %s, want %s", ms, got, want)
		}
	}
}
