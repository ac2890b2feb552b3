package raftfix

import (
	"testing"
	"testing/synctest"
	"time"
)

// A delay that the allowance tolerates may be a longer round trip. If the leader did not measure it, every
// part would seem to take that long, and the parts would stop growing.
func TestPace_ToleratedDelay_MeasuresTheRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pace{limit: firstPartBytes, heartbeatAt: time.Now()}
		sent := p.begin(p.limit)
		time.Sleep(200 * time.Millisecond)
		p.confirm(sent, 500*time.Millisecond)
		if isMeasuring := p.measuring != nil; !isMeasuring || p.limit < firstPartBytes {
			t.Errorf("the limit is %d (measuring: %t), want a measurement and no lower limit", p.limit, isMeasuring)
		}
	})
}
