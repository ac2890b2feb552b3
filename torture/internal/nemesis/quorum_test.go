package nemesis

import (
	"slices"
	"testing"
	"time"

	"leasehold/faults"
)

func TestTimesWithoutQuorum_CombinesOverlappingFaults(t *testing.T) {
	down := func(from, to int, node string) outage {
		return outage{time.Duration(from) * time.Second, time.Duration(to) * time.Second, node, faults.Fault{Kind: faults.Kill}}
	}
	cut := func(from, to int, node string, d faults.Direction, peers ...string) outage {
		return outage{time.Duration(from) * time.Second, time.Duration(to) * time.Second, node, faults.Fault{Kind: faults.Cut, Peers: peers, Direction: d}}
	}
	for _, test := range []struct {
		name    string
		nodes   int
		outages []outage
		want    []int // start and end of each period, in seconds
	}{
		{name: "nothing", nodes: 3},
		{"one down", 3, []outage{down(1, 9, "n1")}, nil},
		{"two down, one after the other", 3, []outage{down(1, 5, "n1"), down(5, 9, "n2")}, nil},
		{"two down for a while", 3, []outage{down(1, 6, "n1"), down(4, 9, "n2")}, []int{4, 6}},
		{"two of five", 5, []outage{down(1, 6, "n1"), down(4, 9, "n2")}, nil},
		{"one down and one cut off", 3, []outage{down(1, 6, "n1"), cut(2, 5, "n3", faults.Both)}, []int{2, 5}},
		{"one way is enough", 3, []outage{down(1, 6, "n1"), cut(2, 5, "n3", faults.In, "n2")}, []int{2, 5}},
		{"a link that nobody needs", 3, []outage{down(1, 6, "n1"), cut(2, 5, "n3", faults.In, "n1")}, nil},
		{"a ring has overlapping majorities", 5, []outage{
			cut(1, 9, "n1", faults.Both, "n3"), cut(1, 9, "n2", faults.Both, "n4"), cut(1, 9, "n3", faults.Both, "n5"),
			cut(1, 9, "n4", faults.Both, "n1"), cut(1, 9, "n5", faults.Both, "n2"),
		}, nil},
		{"clients are cut off as well", 3, []outage{down(1, 6, "n1"), down(1, 6, "n2"), cut(3, 9, "n3", faults.Both, faults.Clients)}, []int{1, 3}},
		{"all down", 3, []outage{down(1, 9, "n1"), down(1, 9, "n2"), down(1, 9, "n3")}, []int{1, 9}},
		{"too short", 3, []outage{down(1, 6, "n1"), {5900 * time.Millisecond, 9 * time.Second, "n2", faults.Fault{Kind: faults.Kill}}}, nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			var got []int
			for _, f := range timesWithoutQuorum([]string{"n1", "n2", "n3", "n4", "n5"}[:test.nodes], test.outages) {
				if !f.NoQuorum {
					t.Errorf("%+v is not marked as a loss of the quorum", f)
				}
				got = append(got, int((f.From-settleTime)/time.Second), int(f.To/time.Second))
			}
			if !slices.Equal(got, test.want) {
				t.Errorf("got %v, want %v", got, test.want)
			}
		})
	}
}
