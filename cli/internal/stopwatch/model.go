package stopwatch

import (
	"math"
	"time"
)

// failoverWithin returns the probability that a cluster with the given number of healthy voters
// starts the election that replaces a crashed leader within d of the leader's last message. It
// describes Raft's timers without fast failover, and follows the code of hashicorp/raft v1.8.0:
//
//   - A follower's timer runs for a random time between H and 2H, where H is the heartbeat timeout.
//     A heartbeat does not reset it (runFollower in raft.go). When the timer fires, the follower
//     checks when it last heard from the leader, and restarts the timer if that was less than H
//     ago. So a follower notices the crash at the first firing that is at least H after the last
//     contact, which is between H and 3H after it.
//
//   - A follower that has noticed requests pre-votes. A follower that has not noticed refuses,
//     because it still has a leader (requestPreVote). So the first follower to notice cannot win.
//     The election starts when a majority of all voters has noticed: the second of the 2 remaining
//     nodes in a cluster of 3, or the third of 4 in a cluster of 5.
//
// The leader may crash at any point of a timer's run, so the time r that the timer has left after H
// has the density (1 - F(r)) / mean, where F is the distribution of a whole run. This is the
// residual time of a renewal process, like the wait for a bus whose intervals are random. The
// followers' timers are independent.
//
// The model omits two rare cases, each of which costs about one more election timeout. First, two
// followers may notice while a message between them is in flight, and then split the vote. This is
// common on slow networks: with H = 500 ms and a one-way delay of 60 ms, it happened in one outage
// out of eight. Second, the follower that completes the majority may lack the last entry that
// another follower has. It then gets no votes, and the other follower has to try again.
func failoverWithin(d, heartbeatTimeout time.Duration, voters int) float64 {
	noticed := firedWithin(float64(d)/float64(heartbeatTimeout) - 1)
	left, majority := voters-1, voters/2+1
	p := 0.0
	for n := majority; n <= left; n++ { // exactly n have noticed
		p += binomial(left, n) * math.Pow(noticed, float64(n)) * math.Pow(1-noticed, float64(left-n))
	}
	return p
}

// firedWithin returns the probability that a repeating timer, whose runs are uniformly distributed
// between 1 and 2, fires within x of a random moment. That is the integral of (1 - F(r)) / 1.5 from
// 0 to x.
func firedWithin(x float64) float64 {
	switch {
	case x <= 0:
		return 0
	case x <= 1: // F is 0 here
		return x / 1.5
	case x < 2: // F(r) is r-1 here
		return 1 - (2-x)*(2-x)/3
	}
	return 1
}

func binomial(n, k int) float64 {
	b := 1.0
	for i := 1; i <= k; i++ {
		b *= float64(n-k+i) / float64(i)
	}
	return b
}
