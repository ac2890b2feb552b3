package health

import (
	"testing"
	"time"

	"leasehold/transport"
)

func TestBestCandidate_ComparesLastTermThenLastIndexThenID(t *testing.T) {
	with := func(id string, lastTerm, lastIndex uint64) witness {
		return witness{id, transport.CrashReport{LastTerm: lastTerm, LastIndex: lastIndex}}
	}
	for _, tc := range []struct{ better, worse witness }{
		{with("n2", 3, 5), with("n1", 2, 9)},
		{with("n2", 3, 6), with("n1", 3, 5)},
		{with("n1", 3, 5), with("n2", 3, 5)},
	} {
		for _, witnesses := range [][]witness{{tc.better, tc.worse}, {tc.worse, tc.better}} {
			if got := bestCandidate(witnesses); got != tc.better.id {
				t.Errorf("bestCandidate(%v) = %s, want %s", witnesses, got, tc.better.id)
			}
		}
	}
}

// The last contact was long ago, as it is for a follower that has just resumed after a pause. The
// leader must still count as silent only after silenceChecks checks without a new contact.
func TestSilence_CountsChecksInsteadOfTime(t *testing.T) {
	var s silence
	for _, seconds := range []int64{1, 2} {
		first := leaderContact{"n1", 2, time.Unix(seconds, 0)}
		if s.check(first) {
			t.Fatal("a new contact counts as silence")
		}
		forgotten := leaderContact{"", 2, first.lastContact} // Raft's timer has fired.
		for i := 1; i <= 2*silenceChecks; i++ {
			if got, want := s.check(forgotten), i == silenceChecks; got != want {
				t.Errorf("check %d after the contact returns %v, want %v", i, got, want)
			}
		}
		if s.since != first {
			t.Errorf("the silence began with %v, want %v", s.since, first)
		}
	}
}
