package overload

import (
	"testing"
	"time"
)

func TestHistory_IsUnsettledOnlyAroundAFailingElection(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	type observation struct {
		term      uint64
		hasLeader bool
	}
	type timeline map[time.Duration]observation // by the time since the node's start
	leader := func(term uint64) observation { return observation{term, true} }
	none := func(term uint64) observation { return observation{term, false} }

	for _, tt := range []struct {
		name        string
		observed    timeline
		from, until time.Duration // the only period in which the node is unsettled
	}{
		{"a stable leader", timeline{0: none(1), 2 * s: leader(2), 50 * s: leader(2)}, 0, 0},
		{"a slow start", timeline{0: none(7), 15 * s: leader(9)}, 10 * s, 45 * s},
		{"a quick failover", timeline{s: leader(2), 20 * s: none(2), 20*s + 490*ms: leader(3)}, 0, 0},
		{"a quick failover soon after the start", timeline{s: leader(2), 2 * s: none(2), 2*s + 20*ms: leader(3)}, 0, 0},
		{"a slow failover", timeline{s: leader(2), 20 * s: none(2), 22 * s: leader(3)}, 20*s + 500*ms, 52 * s},
		{
			"several terms without a leader",
			timeline{s: leader(2), 20 * s: none(2), 20*s + 400*ms: none(3), 21 * s: none(4), 22 * s: leader(5)},
			20*s + 500*ms, 52 * s,
		},
		{"minutes without a quorum", timeline{s: leader(2), 20 * s: none(2), 200 * s: leader(3)}, 20*s + 500*ms, 230 * s},
		{
			"a repeated election",
			timeline{s: leader(2), 20 * s: none(2), 20*s + 20*ms: leader(3), 30 * s: none(3), 30*s + 20*ms: leader(4)},
			30 * s, 60*s + 20*ms,
		},
		{
			"two separate failovers",
			timeline{s: leader(2), 20 * s: none(2), 20*s + 20*ms: leader(3), 31 * s: none(3), 31*s + 20*ms: leader(4)},
			0, 0,
		},
		{
			"a follower that is paused twice",
			timeline{s: leader(2), 20 * s: none(2), 20*s + 20*ms: leader(2), 25 * s: none(2), 25*s + 20*ms: leader(2)},
			0, 0,
		},
		{
			"a quick failover during the recovery",
			timeline{s: leader(2), 20 * s: none(2), 22 * s: leader(3), 40 * s: none(3), 40*s + 20*ms: leader(4)},
			20*s + 500*ms, 52 * s,
		},
		{
			"a slow failover during the recovery",
			timeline{s: leader(2), 20 * s: none(2), 22 * s: leader(3), 40 * s: none(3), 41 * s: leader(4)},
			20*s + 500*ms, 71 * s,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			start := time.Unix(0, 0)
			h := history{overdueAt: start.Add(slowStart)}
			for age := time.Duration(0); age < 5*time.Minute; age += 10 * ms {
				now := start.Add(age)
				if o, ok := tt.observed[age]; ok {
					h = h.after(now, o.term, o.hasLeader)
				}
				if got, want := h.isUnsettled(now), tt.from <= age && age < tt.until; got != want {
					t.Fatalf("%v after the start, isUnsettled returned %v; want %v", age, got, want)
				}
			}
		})
	}
}
