package raftpuzzles

import (
	"fmt"
	"slices"
	"strings"

	"leasehold/httpapi/wire"
)

// A goal reports whether the latest state of a history solves a puzzle. The report says what solves it,
// or else how the history differs from a solution.
type goal func(history) (reached bool, report string)

const noElection = "No node has won an election, so every log has only its first entry."

func twoLeaders(h history) (bool, string) {
	var leaders []string
	for _, n := range h.last().nodes {
		if n.leads() {
			leaders = append(leaders, fmt.Sprintf("%s leads term %d", n.id, n.term))
		}
	}
	if len(leaders) >= 2 {
		return true, "At the same time, " + strings.Join(leaders, " and ") + "."
	}
	wins := h.wins()
	if len(wins) == 0 {
		return false, noElection
	}
	latest := wins[len(wins)-1].winner
	if len(wins) == 1 {
		return false, fmt.Sprintf("Only %s has won an election, so the logs have no entry of a second leader.", latest.id)
	}
	return false, fmt.Sprintf("When %s won term %d, every earlier leader had crashed or learned of a higher term.", latest.id, latest.term)
}

// unknownButGranted looks for a grant that was made while its client could not know of it. A retry may
// confirm that grant afterwards.
func unknownButGranted(h history) (bool, string) {
	now := h.last()
	report := "No acquire got the response 504 outcome_unknown."
	if len(h.wins()) == 0 {
		report += " " + noElection
	}
	for i, e := range now.responses {
		if !e.isAcquire() || !e.isUnknown {
			continue
		}
		held := slices.IndexFunc(now.leases, func(l wire.Lease) bool { return identify(l.Name, l.Holder, l.RequestID) == e.identity })
		told := slices.IndexFunc(now.responses, func(o *exchange) bool { return o.isGranted && o.identity == e.identity })
		report = fmt.Sprintf("The acquire of line %d got 504 outcome_unknown, but ", e.line)
		switch {
		case held < 0:
			report += fmt.Sprintf("that request holds no lease in the end. The committed entries end at index %d: "+
				"its entry is not among them, or was refused, or its lease has ended.", len(now.committed))
		case told >= 0 && told < i:
			report += fmt.Sprintf("its client already knew of the grant, because line %d had got 200.", now.responses[told].line)
		case told >= 0 && now.responses[told].isNewGrant:
			report += fmt.Sprintf("the grant was made for the request of line %d, which got 200.", now.responses[told].line)
		default:
			l := now.leases[held]
			return true, fmt.Sprintf("%q was told 504 outcome_unknown, and holds %q with token %d.", l.Holder, l.Name, l.Token)
		}
	}
	return false, report
}

func threeEntries(h history) (bool, string) {
	var most []uint64 // the largest set of terms that the logs had at one index
	var where int
	for _, s := range h {
		for index := 1; index <= s.lastIndex(); index++ {
			if terms := s.termsAt(index); len(terms) > len(most) {
				most, where = terms, index
			}
		}
	}
	switch len(most) {
	case 1:
		return false, "The logs never had different entries at one index."
	case 2:
		return false, fmt.Sprintf("At most two entries shared an index: index %d had entries of the terms %d and %d.", where, most[0], most[1])
	}
	return true, fmt.Sprintf("Index %d has entries of the terms %d, %d and %d.", where, most[0], most[1], most[2])
}

func lostEntry(h history) (bool, string) {
	mostCopies := map[entry]int{}
	var entries []entry // in the order in which they appeared
	for _, s := range h {
		for index := 1; index <= s.lastIndex(); index++ {
			for _, term := range s.termsAt(index) {
				e := entry{index, term}
				if mostCopies[e] == 0 {
					entries = append(entries, e)
				}
				mostCopies[e] = max(mostCopies[e], len(s.nodesWith(e)))
			}
		}
	}
	report, closest := "No log has lost an entry.", 0
	for _, e := range entries {
		copies, remaining := mostCopies[e], h.last().nodesWith(e)
		if copies >= 4 && len(remaining) == 0 {
			return true, fmt.Sprintf("The %v was on %d nodes, and has disappeared.", e, copies)
		}
		if len(remaining) == copies || copies <= closest {
			continue
		}
		closest = copies
		if copies < 4 {
			report = fmt.Sprintf("The %v was overwritten, but at most %d of the logs had it at the same time.", e, copies)
		} else {
			report = fmt.Sprintf("The %v was on %d nodes, but it is still in the log of %s.", e, copies, strings.Join(remaining, " and "))
		}
	}
	return false, report
}

func shortestLogWins(h history) (bool, string) {
	report := noElection
	for _, w := range h.wins() {
		length := len(w.before.node(w.winner.id).log)
		var notLonger []string
		for _, n := range w.before.nodes {
			if n.id != w.winner.id && len(n.log) <= length {
				notLonger = append(notLonger, n.id)
			}
		}
		won := fmt.Sprintf("%s won term %d with a log that ended at index %d", w.winner.id, w.winner.term, length)
		if len(notLonger) == 0 {
			return true, won + ", and every other log was longer."
		}
		report = fmt.Sprintf("In the last election with a winner, %s, but the logs of these nodes were not longer: %s.", won, strings.Join(notLonger, ", "))
	}
	return false, report
}
