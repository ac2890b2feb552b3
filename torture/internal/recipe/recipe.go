// Package recipe generates fault schedules from recipes. Packages sets and sim each have their own
// list of recipes, and choose the order and the times at which the recipes are used.
//
// A seed must keep producing the same schedule, because the mutants and exercise 4 rely on
// particular seeds. Do not change the order in which random numbers are drawn.
package recipe

import (
	"math/rand/v2"
	"time"

	"leasehold/faults"
)

// Recipe adds one or more steps to a schedule, starting at the generator's current time.
type Recipe func(*Generator)

// Generator is a schedule under construction.
type Generator struct {
	Rand     *rand.Rand
	Nodes    []string
	At       time.Duration // when the next step starts
	End      time.Duration // when all faults must have ended
	Schedule faults.Schedule
}

// These placeholders can stand in for the node of a step. [Generator.Pick] replaces them.
const (
	AnyNode     = "<any>"           // a random node
	LeaderOrAny = "<leader or any>" // the leader or a random node, with equal probability
)

// On returns a recipe that injects f into node for a random duration from low to high.
func On(node string, f faults.Fault, low, high time.Duration) Recipe {
	return func(g *Generator) { g.Add(node, f, low, high) }
}

// Kind returns a fault that has no parameters.
func Kind(k faults.Kind) faults.Fault { return faults.Fault{Kind: k} }

// Add adds a step with a random duration from low to high. It shortens a step that would last
// beyond g.End, and omits the step if no time is left.
func (g *Generator) Add(node string, f faults.Fault, low, high time.Duration) {
	node = g.Pick(node)
	f.DurationMillis = min(g.Between(low, high), g.End-g.At).Milliseconds()
	if f.DurationMillis > 0 {
		g.Schedule = append(g.Schedule, faults.Step{AtMillis: g.At.Milliseconds(), Node: node, Fault: f})
	}
}

// Pick draws a node for a placeholder, and returns any other argument unchanged.
func (g *Generator) Pick(node string) string {
	switch {
	case node == LeaderOrAny && g.Rand.IntN(2) == 0:
		return faults.Leader
	case node == LeaderOrAny || node == AnyNode:
		return g.Nodes[g.Rand.IntN(len(g.Nodes))]
	}
	return node
}

// Between draws a duration from low to high, in whole milliseconds.
func (g *Generator) Between(low, high time.Duration) time.Duration {
	return low + time.Duration(g.Rand.Int64N((high-low).Milliseconds()+1))*time.Millisecond
}

// OneWay draws a fault that affects the links to peers in one direction only.
func (g *Generator) OneWay(k faults.Kind, peers ...string) faults.Fault {
	return faults.Fault{Kind: k, Peers: peers, Direction: []faults.Direction{faults.In, faults.Out}[g.Rand.IntN(2)]}
}

// Delay draws a message delay with jitter.
func (g *Generator) Delay() faults.Fault {
	return faults.Fault{Kind: faults.Delay, DelayMillis: 5 + g.Rand.Int64N(100), JitterMillis: 1 + g.Rand.Int64N(100)}
}

// Loss draws a packet loss rate.
func (g *Generator) Loss() faults.Fault {
	return faults.Fault{Kind: faults.Loss, Percent: 5 + g.Rand.Int64N(40)}
}

// Split randomly divides the nodes into the largest possible minority and the remaining majority.
func (g *Generator) Split() (minority, majority []string) {
	for n, i := range g.Rand.Perm(len(g.Nodes)) {
		if n < (len(g.Nodes)-1)/2 {
			minority = append(minority, g.Nodes[i])
		} else {
			majority = append(majority, g.Nodes[i])
		}
	}
	return minority, majority
}

// Partition returns a recipe that cuts a minority off from the majority.
func Partition(low, high time.Duration) Recipe {
	return func(g *Generator) {
		minority, majority := g.Split()
		d := g.Between(low, high)
		for _, id := range minority {
			g.Add(id, faults.Fault{Kind: faults.Cut, Peers: majority}, d, d)
		}
	}
}

// Ring adds cuts of duration d that create overlapping majorities: each of five nodes reaches only
// its two neighbors. With three nodes, Ring cuts a single link, at the node with the index first.
func (g *Generator) Ring(d time.Duration, first int) {
	n, cuts := len(g.Nodes), len(g.Nodes)
	if n < 5 {
		cuts = 1
	}
	for i := first; i < first+cuts; i++ {
		g.Add(g.Nodes[i%n], faults.Fault{Kind: faults.Cut, Peers: []string{g.Nodes[(i+2)%n]}}, d, d)
	}
}
