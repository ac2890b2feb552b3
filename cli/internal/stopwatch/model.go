package stopwatch

import (
	"math"
	"time"
)

// failoverWithin returns the probability that a cluster of that many voters, all of them
// well, begins the election that replaces a dead leader within d after its last sign
// of life. It describes Raft's timers without fast failover, and follows the code of
// hashicorp/raft v1.8.0:
//
//   - A follower has a timer that runs for a random time from H to 2H, H being the
//     heartbeat timeout. A heartbeat does not start it anew (runFollower in raft.go).
//     When it fires, the follower looks how long ago the leader was heard. Is that
//     less than H, the timer just runs again. So a follower notices by the first
//     firing that comes H or more after the last contact: H later at the earliest, 3H
//     at the latest.
//
//   - Whoever has noticed asks the others whether they would vote for it, and whoever
//     has not noticed says no, because it has a leader (requestPreVote). So the first
//     to notice gets nowhere. The election begins when a majority of all voters has
//     noticed: with 3 nodes the second of the 2 that are left, with 5 the third of 4.
//
// The leader may die at any moment of a timer's run, so what is left of it after H has
// the density (1 - F(r)) / mean, where F is the distribution of a whole run. (That is
// the waiting time for a bus whose intervals are known.) Followers are independent.
//
// Two rare things are left out; each costs about one election timeout more. Two
// followers may notice while a message is on its way between them: then both ask for
// votes and get one each. (Not rare if that takes long: with H = 500 ms and 60 ms one way
// it was one outage in eight.) And the one that completes the majority may lack the last
// entry that another has: then nobody votes for it, and the other has to ask again.
func failoverWithin(d, heartbeatTimeout time.Duration, voters int) float64 {
	noticed := firedWithin(float64(d)/float64(heartbeatTimeout) - 1)
	left, majority := voters-1, voters/2+1
	p := 0.0
	for n := majority; n <= left; n++ { // exactly n have noticed
		p += binomial(left, n) * math.Pow(noticed, float64(n)) * math.Pow(1-noticed, float64(left-n))
	}
	return p
}

// firedWithin gives the probability that a timer that runs for 1 to 2, uniformly, and
// again and again, fires within x from a moment chosen at random: the integral of
// (1 - F(r)) / 1.5 from 0 to x.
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
