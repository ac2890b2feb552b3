package cluster

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPauseAfterProbe_AlignsOnlyFastLinks(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ sentAt, took, want time.Duration }{
		{sentAt: 0, took: 0, want: 200 * ms},
		{sentAt: 0, took: 3 * ms, want: 197 * ms},
		{sentAt: 150 * ms, took: 3 * ms, want: 150 * ms},
		{sentAt: 30 * ms, took: 3 * ms, want: 167 * ms},
		{sentAt: 150 * ms, took: 45 * ms, want: 200 * ms},
	} {
		synctest.Test(t, func(t *testing.T) { // The clock of a bubble starts at a whole second.
			time.Sleep(c.sentAt)
			asked := time.Now()
			time.Sleep(c.took)
			if got := pauseAfterProbe(asked); got != c.want {
				t.Errorf("a probe that was sent at %v and took %v is followed by a pause of %v, want %v", c.sentAt, c.took, got, c.want)
			}
		})
	}
}
