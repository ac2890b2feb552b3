package raftfix

import (
	"testing"
	"testing/synctest"
	"time"
)

// A delay that the allowance tolerates may be a longer round trip. If the leader did not measure it, every
// part would seem to take that long, and the parts would hardly grow. Jitter must not be measured.
func TestPace_ToleratedDelay_IsMeasuredOnlyIfSteady(t *testing.T) {
	const timeout = 500 * time.Millisecond
	for millis, want := range map[[4]time.Duration]bool{
		{200, 203, 200, 200}: true,
		{200, 120, 200, 200}: false,
		{120, 200, 200, 200}: false,
		{20, 20, 20, 20}:     false, // the delay is a single spike
	} {
		synctest.Test(t, func(t *testing.T) {
			p := pace{limit: firstPartBytes, heartbeatAt: time.Now()}
			for _, took := range millis {
				p.noteHeartbeat(took*time.Millisecond, timeout)
			}
			sent := p.begin(p.limit)
			time.Sleep(200 * time.Millisecond)
			p.confirm(sent, timeout)
			if isMeasuring := p.measuring != nil; isMeasuring != want {
				t.Errorf("after heartbeats of %d ms, measuring is %t, want %t", millis, isMeasuring, want)
			}
		})
	}
}
