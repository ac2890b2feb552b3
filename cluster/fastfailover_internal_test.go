package cluster

import (
	"testing"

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
