package cluster

import (
	"fmt"
	"math"
	"time"
)

// Renewed is the result of one renewal in a call of [Node.RenewMany].
//
// Deprecated: Use [Answer].
type Renewed = Answer

// WipedError reports that node ID has lost its data directory, according to the member Peer.
//
// Deprecated: No function returns this error. A node with an empty data directory now asks to join
// the existing cluster as a new member.
type WipedError struct{ ID, Peer string }

func (e *WipedError) Error() string {
	return fmt.Sprintf("node %s has lost its data: %s reports that the cluster was formed with another data directory", e.ID, e.Peer)
}

// FailoverWithin returns the probability that a majority of the voters notices the loss of its
// leader, and thus starts an election, within d after the leader's last message.
//
// Deprecated: The result ignores fast failover. Use [Config.FailoverBound] for an estimate, or
// measure with "leasehold stopwatch", whose source code also derives this formula.
func FailoverWithin(d, heartbeatTimeout time.Duration, voters int) float64 {
	x := min(max(float64(d)/float64(heartbeatTimeout)-1, 0), 2)
	noticed := x / 1.5 // the probability that one follower has noticed
	if x > 1 {
		noticed = 1 - (2-x)*(2-x)/3
	}
	followers, p, combinations := voters-1, 0.0, 1.0
	for n := followers; n > voters/2; n-- { // exactly n followers have noticed
		p += combinations * math.Pow(noticed, float64(n)) * math.Pow(1-noticed, float64(followers-n))
		combinations *= float64(n) / float64(followers-n+1)
	}
	return p
}
