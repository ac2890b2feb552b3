package sets

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"leasehold/faults"
	"leasehold/torture/internal/recipe"
)

// Set is a named group of related faults.
type Set struct {
	Name    string
	About   string // short description of the faults
	recipes []recipe.Recipe
}

// All returns every set except [None]. The set "mixed" comes first.
func All() []Set { return slices.Clone(all) }

// None is the set without faults. A run with it proves nothing, so its verdict is inconclusive.
var None = Set{Name: "none", About: "no faults"}

// Named returns the set with the given name.
func Named(name string) (Set, error) {
	var names []string
	for _, s := range append(All(), None) {
		if s.Name == name {
			return s, nil
		}
		names = append(names, s.Name)
	}
	return Set{}, fmt.Errorf("unknown fault set %q: must be one of %s", name, strings.Join(names, ", "))
}

const (
	firstFault    = 3 * time.Second        // when the first fault starts
	faultInterval = 4 * time.Second        // average time between the starts of two faults
	shortestFault = 100 * time.Millisecond // no fault starts when less than this time is left
)

// Schedule returns the schedule for a seed and the given node IDs. Its faults may overlap, and none
// lasts beyond end. Every recipe of the set is used once before any recipe is used again.
func (s Set) Schedule(seed uint64, nodes []string, end time.Duration) faults.Schedule {
	if len(s.recipes) == 0 {
		return nil
	}
	g := &recipe.Generator{Rand: rand.New(rand.NewPCG(seed, 0xfa017)), Nodes: nodes, At: firstFault, End: end}
	var order []int
	for ; g.At+shortestFault < end; g.At += g.Between(faultInterval/2, 3*faultInterval/2) {
		if len(order) == 0 {
			order = g.Rand.Perm(len(s.recipes))
		}
		s.recipes[order[0]](g)
		order = order[1:]
	}
	return g.Schedule
}
