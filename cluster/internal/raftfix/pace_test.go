package raftfix

import (
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestPace_ToleratesLongerDelays_OnlyAfterHeavyJitter(t *testing.T) {
	type heartbeat struct {
		millis       time.Duration
		isBehindPart bool
		err          error
	}
	for name, tc := range map[string]struct {
		slow, next heartbeat
		want       bool
	}{
		"heavy jitter":                {heartbeat{millis: 200}, heartbeat{millis: 50}, true},
		"heavy jitter, then a part":   {heartbeat{millis: 200}, heartbeat{millis: 50, isBehindPart: true}, true},
		"mild jitter":                 {heartbeat{millis: 100}, heartbeat{millis: 20}, false},
		"a longer path":               {heartbeat{millis: 200}, heartbeat{millis: 200}, false},
		"a delay behind a part":       {heartbeat{millis: 200, isBehindPart: true}, heartbeat{}, false},
		"an outage":                   {heartbeat{millis: 900}, heartbeat{}, false},
		"a heartbeat that fails fast": {heartbeat{millis: 200}, heartbeat{err: io.EOF}, false},
	} {
		run(t, func(t *testing.T, f *fixture) {
			for _, h := range []heartbeat{{}, tc.slow, tc.next} { // The first heartbeat connects.
				if h.isBehindPart {
					f.shim.changePace("n4", 2, func(p *pace) { p.begin(minPartBytes) })
				}
				_ = f.shim.sendHeartbeat("n4", 2, func() error {
					time.Sleep(h.millis * time.Millisecond)
					return h.err
				})
			}
			p := f.shim.followers.update("n4", 2, nil).pace
			if _, margin := p.allowance(timeout); (margin > timeout/9) != tc.want {
				t.Errorf("after %s, a heartbeat may be %v late; want a longer margin: %t", name, margin, tc.want)
			}
		})
	}
}

func TestPace_PartsThatFillALinkWithJitter_EndTheTolerance(t *testing.T) {
	for name, tc := range map[string]struct {
		parts       int
		took        time.Duration
		isHeartbeat bool // a heartbeat waits behind each part
		want        bool
	}{
		"a few slow parts":      {parts: slowParts - 1, took: 310 * time.Millisecond, want: true},
		"many slow parts":       {parts: slowParts, took: 310 * time.Millisecond},
		"many quick parts":      {parts: slowParts, took: 100 * time.Millisecond, want: true},
		"a very late heartbeat": {parts: 1, took: 400 * time.Millisecond, isHeartbeat: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := pace{limit: firstPartBytes, jitterAt: time.Now()}
			for range tc.parts {
				sent := p.begin(p.limit)
				if tc.isHeartbeat {
					p.heartbeatAt = time.Now()
				}
				time.Sleep(tc.took)
				p.confirm(sent, timeout)
			}
			if target, _ := p.allowance(timeout); (target > timeout/3) != tc.want {
				t.Errorf("after %s, a part may take %v; want more than a third of the timeout: %t", name, target, tc.want)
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
			if got := f.shim.changePace("n4", 2, func(p *pace) { *p = small }); !got.saturatedAt.IsZero() {
				t.Error("a follower that is not catching up counts as saturated")
			}
		})
	}
}
