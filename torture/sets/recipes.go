package sets

import (
	"slices"
	"time"

	"leasehold/faults"
	"leasehold/torture/internal/recipe"
)

// These abbreviations keep each recipe on one line.
const (
	ms = time.Millisecond
	s  = time.Second
)

var on, kind = recipe.On, recipe.Kind

type generator = recipe.Generator

// nodesAndClients lists every possible peer. The nemesis ignores the nodes that a cluster lacks.
func nodesAndClients() []string { return []string{"n1", "n2", "n3", "n4", "n5", faults.Clients} }

// hung blocks every write to the disk until the fault ends.
var hung = faults.Fault{Kind: faults.SlowFsync, DelayMillis: faults.MaxDelay.Milliseconds()}

var (
	kill = []recipe.Recipe{
		on(faults.Leader, kind(faults.Kill), 200*ms, 5*s),
		on(faults.Follower, kind(faults.Kill), 2*s, 8*s),
		on(faults.Minority, kind(faults.Kill), 500*ms, 8*s),
		on(faults.Leader, kind(faults.Stop), 200*ms, 3*s),
		on(faults.Leader, kind(faults.Kill), 3*s, 8*s),
	}
	blackout = []recipe.Recipe{
		on(faults.Majority, kind(faults.Kill), 2*s, 5*s),
		on(faults.All, kind(faults.Kill), 200*ms, 3*s),
		on(faults.Majority, kind(faults.Kill), 200*ms, 2*s),
		on(faults.All, kind(faults.Stop), 200*ms, 2*s),
	}
	// Most pauses outlast the TTL of a lease, and some are too short to cause an election.
	pause = []recipe.Recipe{
		on(faults.Leader, kind(faults.Pause), 2*s, 6*s),
		on(faults.Leader, kind(faults.Pause), 300*ms, 900*ms),
		on(faults.Follower, kind(faults.Pause), 2*s, 6*s),
		on(faults.Minority, kind(faults.Pause), s, 6*s),
		on(faults.All, kind(faults.Pause), 300*ms, 3*s),
	}
	isolate = []recipe.Recipe{
		on(faults.Leader, kind(faults.Cut), s, 6*s),
		on(faults.Leader, faults.Fault{Kind: faults.Cut, Peers: nodesAndClients()}, s, 6*s),
		on(faults.Follower, kind(faults.Cut), s, 6*s),
		on(faults.Leader, kind(faults.Cut), 200*ms, s),
		on(faults.All, kind(faults.LateExpiry), 10*s, 20*s),
	}
	split  = []recipe.Recipe{recipe.Partition(s, 6*s), ring, recipe.Partition(s, 6*s)}
	oneWay = []recipe.Recipe{
		on(faults.Leader, faults.Fault{Kind: faults.Cut, Direction: faults.In}, s, 6*s),
		on(faults.Leader, faults.Fault{Kind: faults.Cut, Direction: faults.Out}, s, 6*s),
		func(g *generator) { g.Add(faults.Follower, g.OneWay(faults.Cut), s, 6*s) },
		func(g *generator) { g.Add(faults.Leader, g.OneWay(faults.Cut, faults.Clients), 500*ms, 3*s) },
	}
	slowLinks = []recipe.Recipe{
		delay(faults.Leader), delay(recipe.AnyNode), loss(faults.Leader), loss(recipe.AnyNode),
		on(faults.Leader, faults.Fault{Kind: faults.Delay, DelayMillis: 50, JitterMillis: 400, Peers: []string{faults.Clients}}, 2*s, 6*s),
	}
	jam = []recipe.Recipe{
		on(faults.Leader, kind(faults.Jam), 300*ms, 3*s),
		on(recipe.AnyNode, kind(faults.Jam), 300*ms, 3*s),
		on(faults.Leader, faults.Fault{Kind: faults.Jam, Peers: []string{faults.Clients}}, 500*ms, 3*s),
		func(g *generator) { g.Add(faults.Leader, g.OneWay(faults.Jam, nodesAndClients()...), 300*ms, 3*s) },
	}
	replies = []recipe.Recipe{
		dropReplies(""), dropReplies("/v1/acquire"), dropReplies(""), dropReplies("/v1/release"),
		on(faults.Leader, faults.Fault{Kind: faults.Cut, Direction: faults.Out, Peers: []string{faults.Clients}}, 300*ms, 3*s),
	}
	disk = []recipe.Recipe{
		on(faults.Leader, faults.Fault{Kind: faults.SlowFsync, DelayMillis: 50}, 2*s, 6*s),
		on(faults.Leader, faults.Fault{Kind: faults.SlowFsync, DelayMillis: 300}, s, 4*s),
		on(faults.All, faults.Fault{Kind: faults.SlowFsync, DelayMillis: 20}, 2*s, 6*s),
		on(faults.Leader, faults.Fault{Kind: faults.SlowFsync, DelayMillis: 2500}, 4*s, 8*s),
		on(faults.Leader, hung, 12*s, 14*s), // longer than a node waits for its disk
		on(recipe.AnyNode, hung, 2*s, 8*s),
		on(faults.Leader, kind(faults.DiskFull), 100*ms, 3*s),
		on(recipe.AnyNode, kind(faults.DiskFull), 100*ms, 5*s),
	}
	clock = []recipe.Recipe{
		on(faults.All, faults.Fault{Kind: faults.ClockRate, Percent: 90}, 3*s, 10*s),
		on(faults.All, faults.Fault{Kind: faults.ClockRate, Percent: 110}, 3*s, 10*s),
		on(faults.Leader, kind(faults.ClockStall), 300*ms, 4*s),
		on(faults.Leader, faults.Fault{Kind: faults.LateProposal, DelayMillis: 300}, 4*s, 10*s),
		on(faults.All, faults.Fault{Kind: faults.WallShift, ShiftMillis: time.Hour.Milliseconds()}, 2*s, 10*s),
		on(faults.Leader, faults.Fault{Kind: faults.WallShift, ShiftMillis: -time.Hour.Milliseconds()}, 2*s, 10*s),
	}
	members = []recipe.Recipe{
		on(faults.Follower, kind(faults.Replace), 500*ms, 2*s),
		on(faults.Leader, kind(faults.Transfer), 100*ms, 100*ms),
		on(faults.Leader, kind(faults.Replace), 500*ms, 2*s),
		on(faults.Leader, kind(faults.Kill), 200*ms, 2*s),
	}
)

var all = []Set{
	{"mixed", "a random mix of all other sets except members", slices.Concat(kill, blackout, pause, isolate, split, oneWay, slowLinks, jam, replies, disk, clock)},
	{"kill", "the leader, a follower or a minority is killed or stopped, and restarted", kill},
	{"blackout", "a majority or all nodes are killed at the same time", blackout},
	{"pause", "nodes are paused with SIGSTOP, for longer or shorter than an election", pause},
	{"isolate", "one node is cut off from the other nodes, and sometimes from clients too; includes the fault late_expiry", isolate},
	{"split", "a minority is partitioned from the rest, or single links are cut so that every node reaches a majority, but no two nodes reach the same majority", split},
	{"one-way", "a node can send but not receive, or receive but not send", oneWay},
	{"slow-links", "messages are delayed, arrive with jitter, or are lost intermittently", slowLinks},
	{"jam", "messages are held back and then delivered in a burst", jam},
	{"replies", "requests are applied but their responses are lost", replies},
	{"disk", "disks are slow (by up to seconds), hang, or are full", disk},
	{"clock", "lease clocks drift by 10 % or stop, expiries are delayed, wall clocks are off by an hour", clock},
	{"members", "disks are lost and nodes replaced, leadership is transferred, the leader is killed", members},
}

func delay(node string) recipe.Recipe {
	return func(g *generator) { g.Add(node, g.Delay(), 2*s, 6*s) }
}

func loss(node string) recipe.Recipe {
	return func(g *generator) { g.Add(node, g.Loss(), 2*s, 6*s) }
}

// dropReplies drops responses of the leader, to which the other nodes redirect clients.
func dropReplies(path string) recipe.Recipe {
	return func(g *generator) {
		g.Add(faults.Leader, faults.Fault{Kind: faults.DropReply, Count: 2 + g.Rand.Int64N(12), Path: path}, s, 4*s)
	}
}

func ring(g *generator) { g.Ring(g.Between(s, 6*s), g.Rand.IntN(len(g.Nodes))) }
