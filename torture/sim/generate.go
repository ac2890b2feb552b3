package sim

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"leasehold/faults"
	"leasehold/torture/internal/recipe"
)

const (
	firstFault    = 3 * time.Second // when the first fault starts
	faultInterval = 4 * time.Second // average time between the starts of two faults
	longRun       = 2 * time.Minute // a run of at least this length begins with one of badDisks
)

// Generate returns the schedule for a seed. Its faults overlap, and they all end at least 15
// seconds before the run does.
func Generate(seed uint64, nodes []string, duration time.Duration) faults.Schedule {
	g := &recipe.Generator{Rand: rand.New(rand.NewPCG(seed, 0xfa017)), Nodes: nodes, At: firstFault, End: duration - recoveryTime}
	changesFrom := firstFault
	if duration >= longRun {
		badDisks[seed/2%uint64(len(badDisks))](g)
		changesFrom += badDisksFor
	}
	for ; g.At < g.End; g.At += g.Between(faultInterval/4, 7*faultInterval/4) {
		recipes[g.Rand.IntN(len(recipes))](g)
	}
	if seed%3 == 0 { // membership changes run concurrently with the other faults
		g.Rand, g.At = rand.New(rand.NewPCG(seed, 0x3e3be5)), changesFrom
		for ; g.At < g.End; g.At += g.Between(3*time.Second, 20*time.Second) {
			memberChanges[g.Rand.IntN(len(memberChanges))](g)
		}
		slices.SortStableFunc(g.Schedule, func(a, b faults.Step) int { return cmp.Compare(a.AtMillis, b.AtMillis) })
	}
	return g.Schedule
}

func nodesAndClients(nodes []string) []string { return append(slices.Clone(nodes), faults.Clients) }
