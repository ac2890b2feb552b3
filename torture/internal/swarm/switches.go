package swarm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// Switches says which nodes have a feature turned on. It has an element for n1, n2 and so on, and
// repeats for further nodes. If it is empty, the feature is off on all nodes.
type Switches []bool

// The modes of [Switches].
const (
	allOn  = "on"
	allOff = "off"
	mixed  = "mixed"
)

// drawSwitches turns a feature on in half of the plans, and off in a quarter. The rest is mixed, as
// during a rolling change of a flag.
func drawSwitches(r *rand.Rand, nodes int) Switches {
	switch pick(r, allOn, allOn, allOff, mixed) {
	case allOn:
		return Switches{true}
	case allOff:
		return nil
	}
	s := make(Switches, max(nodes, 2))
	for s.mode() != mixed {
		for i := range s {
			s[i] = r.IntN(3) > 0 // mostly on, because a feature may need a majority
		}
	}
	return s
}

// isOn reports whether the feature is on for a node. The index of n1 is 0.
func (s Switches) isOn(index int) bool { return len(s) > 0 && s[index%len(s)] }

func (s Switches) mode() string {
	switch {
	case !slices.Contains(s, true):
		return allOff
	case !slices.Contains(s, false):
		return allOn
	}
	return mixed
}

func (s Switches) String() string {
	if s.mode() != mixed {
		return s.mode()
	}
	var nodes []string
	for i, on := range s {
		nodes = append(nodes, fmt.Sprintf("n%d %s", i+1, onOff(on)))
	}
	return fmt.Sprintf("%s (%s)", mixed, strings.Join(nodes, ", "))
}

func onOff(on bool) string {
	if on {
		return "on"
	}
	return "off"
}
