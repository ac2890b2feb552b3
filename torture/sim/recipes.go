package sim

import (
	"time"

	"leasehold/faults"
	"leasehold/torture/history"
	"leasehold/torture/internal/recipe"
)

// These abbreviations keep each recipe on one line.
const (
	ms       = time.Millisecond
	sec      = time.Second
	someNode = recipe.LeaderOrAny
)

var on, kind = recipe.On, recipe.Kind

type generator = recipe.Generator

// drawn is like [recipe.On] for a fault whose parameters are drawn after the node.
func drawn(node string, f func(*generator) faults.Fault, low, high time.Duration) recipe.Recipe {
	return func(g *generator) { g.Add(g.Pick(node), f(g), low, high) }
}

// recipes are drawn with equal probability, so a recipe that is listed twice is twice as likely.
var recipes = []recipe.Recipe{
	// Processes.
	on(faults.Leader, kind(faults.Kill), 200*ms, 5*sec),
	on(faults.Follower, kind(faults.Kill), 200*ms, 10*sec),
	on(faults.Minority, kind(faults.Kill), 200*ms, 10*sec),
	on(faults.Majority, kind(faults.Kill), 100*ms, 3*sec),
	on(faults.All, kind(faults.Kill), 100*ms, 2*sec),
	on(faults.Leader, kind(faults.Stop), 200*ms, 3*sec),
	on(someNode, kind(faults.Stop), 200*ms, 6*sec),
	on(faults.Leader, kind(faults.Pause), 400*ms, 6*sec),
	on(someNode, kind(faults.Pause), 400*ms, 6*sec),
	// Links between nodes.
	on(faults.Leader, kind(faults.Cut), 300*ms, 6*sec),
	drawn(faults.Leader, totalCut, 300*ms, 6*sec),
	drawn(faults.Leader, oneWayCut(), 300*ms, 6*sec),
	drawn(someNode, oneWayCut(), 300*ms, 6*sec),
	recipe.Partition(300*ms, 6*sec),
	func(g *generator) { g.Ring(g.Between(500*ms, 6*sec), 0) },
	twoLeaders, twoLeaders, twoLeaders, lateHeartbeats, lateHeartbeats, isolatedLeader, isolatedLeader, isolatedLeader,
	on(someNode, kind(faults.Jam), 200*ms, 3*sec),
	drawn(faults.Leader, (*generator).Delay, 500*ms, 6*sec),
	drawn(someNode, (*generator).Delay, 500*ms, 6*sec),
	drawn(someNode, (*generator).Loss, 500*ms, 6*sec),
	// Clients.
	drawn(faults.Leader, oneWayCut(faults.Clients), 300*ms, 3*sec),
	dropReplies, dropReplies,
	// Disks and clocks.
	drawn(someNode, delayed(faults.SlowFsync, 5, 200), sec, 6*sec),
	drawn(faults.All, delayed(faults.SlowFsync, 50, 250), sec, 6*sec), // also slows elections and snapshots
	on(someNode, faults.Fault{Kind: faults.SlowFsync, DelayMillis: history.HungFrom.Milliseconds()}, sec, 12*sec),
	on(someNode, kind(faults.DiskFull), 100*ms, 3*sec),
	func(g *generator) {
		g.Add(someNode, faults.Fault{Kind: faults.ClockRate, Percent: []int64{90, 110}[g.Rand.IntN(2)]}, 2*sec, 20*sec)
	},
	on(someNode, kind(faults.ClockStall), 300*ms, 4*sec),
	on(someNode, kind(faults.LateExpiry), 20*sec, 60*sec), // long enough to lose and regain leadership
	drawn(faults.Leader, delayed(faults.LateProposal, 10, 500), sec, 10*sec),
	func(g *generator) {
		g.Add(someNode, faults.Fault{Kind: faults.WallShift, ShiftMillis: []int64{-3_600_000, 3_600_000}[g.Rand.IntN(2)]}, sec, 20*sec)
	},
}

// memberChanges are the recipes that replace nodes and transfer leadership.
var memberChanges = []recipe.Recipe{
	on(faults.Leader, kind(faults.Transfer), sec, sec),
	loseLatest,
	on(someNode, kind(faults.Replace), 500*ms, 5*sec),
	on(someNode, kind(faults.Replace), 500*ms, 5*sec),
}

// badDisks are the recipes with which a long run begins. No other fault is active at that time, so
// the run shows how long bad disks alone keep the cluster from serving (P20).
var badDisks = []recipe.Recipe{
	func(g *generator) { // the leader's disk hangs
		g.Add(faults.Leader, faults.Fault{Kind: faults.SlowFsync, DelayMillis: badDisksFor.Milliseconds()}, badDisksFor, badDisksFor)
		g.At += badDisksFor
	},
	func(g *generator) { // all disks are slow, and the leader crashes
		const down = badDisksFor - 2*sec
		g.Add(faults.All, delayed(faults.SlowFsync, 200, 100)(g), badDisksFor, badDisksFor)
		g.At += sec
		g.Add(faults.Leader, kind(faults.Kill), down, down)
		g.At += badDisksFor
	},
}

const badDisksFor = 30 * sec

var (
	// lateHeartbeats delays a leader's last heartbeats until the next election; see late.go.
	lateHeartbeats = on(faults.Leader, faults.Fault{Kind: faults.Delay, Direction: faults.Out, DelayMillis: overdue.Milliseconds()}, 2*sec, overdue)

	// isolatedLeader cuts a leader off from the other nodes, but not from its clients. When it
	// reconnects, it has entries that no other node has, and it needs a snapshot to catch up.
	isolatedLeader = on(faults.Leader, kind(faults.Cut), 3*sec, 8*sec)
)

func totalCut(g *generator) faults.Fault {
	return faults.Fault{Kind: faults.Cut, Peers: nodesAndClients(g.Nodes)}
}

func oneWayCut(peers ...string) func(*generator) faults.Fault {
	return func(g *generator) faults.Fault { return g.OneWay(faults.Cut, peers...) }
}

// delayed draws a fault with a delay of least milliseconds plus less than spread milliseconds.
func delayed(k faults.Kind, least, spread int64) func(*generator) faults.Fault {
	return func(g *generator) faults.Fault {
		return faults.Fault{Kind: k, DelayMillis: least + g.Rand.Int64N(spread)}
	}
}

// dropReplies drops responses of the leader, to which the other nodes redirect clients.
func dropReplies(g *generator) {
	g.Add(faults.Leader, faults.Fault{Kind: faults.DropReply, Count: 1 + g.Rand.Int64N(12)}, sec, 4*sec)
}

// twoLeaders makes an old leader overlap briefly with its successor. Messages to the leader are
// delayed, and after a second its own messages are dropped. While the other nodes hold an election,
// the old leader therefore still receives acknowledgments and does not learn of the new term.
func twoLeaders(g *generator) {
	late := faults.Fault{Kind: faults.Delay, Direction: faults.In, DelayMillis: 300 + g.Rand.Int64N(130)}
	d := g.Between(1500*ms, 3*sec)
	g.Add(faults.Leader, late, sec+d, sec+d)
	g.At += sec
	g.Add(faults.Leader, faults.Fault{Kind: faults.Cut, Direction: faults.Out}, d, d)
}

// loseLatest leaves a majority in which no node has the latest entries: a minority was cut off, and
// one more node has lost its disk. The remaining nodes have the entries, but they are down.
func loseLatest(g *generator) {
	const missing, down = 4 * sec, 3 * sec
	minority, majority := g.Split()
	for _, id := range minority {
		g.Add(id, kind(faults.Cut), missing+200*ms, missing+200*ms)
	}
	g.At += missing
	g.Add(majority[0], kind(faults.Replace), down, down)
	for _, id := range majority[1:] {
		g.Add(id, kind(faults.Kill), down, down)
	}
}
