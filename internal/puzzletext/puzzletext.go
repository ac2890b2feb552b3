// Package puzzletext states the Raft puzzles of exercise 5, for their check and for the playground.
package puzzletext

// Text is what a student is told about a puzzle.
type Text struct {
	Name     string
	Goal     string // a clause in lower case
	Question string
}

// The texts of the puzzles.
var (
	TwoLeaders = Text{
		Name:     "two-leaders",
		Goal:     "two nodes believe at the same time that they lead",
		Question: "Which rule keeps the two leaders from granting the same lease?",
	}
	Unknown = Text{
		Name:     "unknown",
		Goal:     "a client is told that the outcome is unknown, and holds the lease in the end",
		Question: "Which rule keeps a later leader from undoing this grant?",
	}
	ThreeTerms = Text{
		Name:     "three-terms",
		Goal:     "three nodes have three different entries at one index",
		Question: "Which rule keeps the nodes from applying different commands at this index?",
	}
	LostEntry = Text{
		Name:     "lost-entry",
		Goal:     "an entry that four of the five nodes have stored disappears",
		Question: "Which rule keeps a leader from telling a client that such an entry is committed?",
	}
	ShortestLog = Text{
		Name:     "shortest-log",
		Goal:     "the node with the shortest log wins an election",
		Question: "Which rule ensures that the winner has every committed entry, although its log is the shortest?",
	}
)

// All lists the puzzles in the order of their numbers.
var All = []Text{TwoLeaders, Unknown, ThreeTerms, LostEntry, ShortestLog}
