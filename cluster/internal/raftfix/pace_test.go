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

// Two followers that catch up together may share a queue, so each gets only the allowance of a saturated link.
func TestPace_FollowersThatCatchUpTogether_CountAsSaturated(t *testing.T) {
	full := pace{limit: firstPartBytes, isConnected: true, unconfirmed: &part{size: firstPartBytes}}
	small, silent := full, full
	small.unconfirmed, silent.isConnected = &part{size: minPartBytes}, false
	for _, tc := range []struct {
		name  string
		other pace
		term  uint64
		want  bool
	}{
		{"receives a full part", full, 2, true},
		{"receives a small part", small, 2, false},
		{"does not respond", silent, 2, false},
		{"received a full part in an earlier term", full, 1, false},
	} {
		run(t, func(t *testing.T, f *fixture) {
			f.shim.changePace("n2", tc.term, func(p *pace) { *p = tc.other })
			got := f.shim.changePace("n3", 2, func(p *pace) { *p = full })
			if isSaturated := !got.saturatedAt.IsZero(); isSaturated != tc.want {
				t.Errorf("the other follower %s: saturated is %t, want %t", tc.name, isSaturated, tc.want)
			}
		})
	}
}
