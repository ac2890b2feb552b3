package clusterctl

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"leasehold/faults"
	"leasehold/httpapi/wire"
)

// This file explains why a cluster has no leader, and what would help.

// survey is the state of a cluster at one moment.
type survey struct {
	procs     processSet
	statuses  map[string]wire.Status // of the running nodes that have responded
	voters    nodeList               // empty if no node has reported the members
	unmanaged nodeList               // the voters that were started by hand, whose state is unknown
	lastTerms map[string]uint64      // the term of each node's last entry, if it is known
}

func (c *cluster) survey() survey { return c.surveyOf(c.processes()) }

func (c *cluster) surveyOf(procs processSet) survey {
	s := survey{procs: procs, lastTerms: map[string]uint64{}}
	s.statuses = c.statuses(s.procs.running())
	responding := c.nodes.where(func(node string) bool { return s.statuses[node].ID != "" })
	ctx, cancel := context.WithTimeout(c.ctx, 2*statusTimeout)
	defer cancel()
	var mu sync.Mutex // guards s.lastTerms
	var requests sync.WaitGroup
	for _, node := range responding {
		requests.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, statusTimeout) // leaves time to request the members
			defer cancel()
			if log, _ := c.api.Log(ctx, c.address(node), s.statuses[node].LastIndex, 1); len(log.Entries) > 0 {
				mu.Lock()
				defer mu.Unlock()
				s.lastTerms[node] = log.Entries[0].Term
			}
		})
	}
	requests.Wait()
	var view wire.Cluster
	if len(responding) > 0 {
		_ = c.request(ctx, http.MethodGet, c.address(s.mostUpToDate(responding)), "/v1/cluster", &view) // otherwise the voters are unknown
	}
	for _, member := range view.Members {
		if member.Suffrage == "voter" {
			s.voters = append(s.voters, member.ID)
		}
	}
	s.unmanaged = s.voters.without(c.nodes...)
	return s
}

// mostUpToDate returns the first of the nodes whose log is the most up to date (section 5.4.1 of the Raft
// paper). If a snapshot has replaced a last entry, its term is unknown, and only the indexes are compared.
func (s survey) mostUpToDate(nodes nodeList) string {
	return slices.MaxFunc(nodes, func(a, b string) int {
		if termA, termB := s.lastTerms[a], s.lastTerms[b]; termA != termB && termA != 0 && termB != 0 {
			return cmp.Compare(termA, termB)
		}
		return cmp.Compare(s.statuses[a].LastIndex, s.statuses[b].LastIndex)
	})
}

// canCompareLogs reports whether mostUpToDate is certain. Committed logs never conflict, so their indexes suffice.
func (s survey) canCompareLogs(nodes nodeList) bool {
	lacksTerm := func(node string) bool { return s.lastTerms[node] == 0 && s.statuses[node].LastIndex > 0 }
	mayConflict := func(node string) bool { return s.statuses[node].LastIndex > s.statuses[node].CommitIndex }
	return !slices.ContainsFunc(nodes, lacksTerm) || !slices.ContainsFunc(nodes, mayConflict)
}

func (s survey) majority() int           { return len(s.voters)/2 + 1 }
func (s survey) runningVoters() nodeList { return s.voters.where(s.procs.running().has) }

// isCut reports whether a fault on either node cuts the link between two nodes. One direction is enough,
// because every request needs a response.
func (s survey) isCut(a, b string) bool {
	return a != b && (cutsLinkTo(b, s.statuses[a].Faults) || cutsLinkTo(a, s.statuses[b].Faults))
}

func cutsLinkTo(peer string, active []wire.Fault) bool {
	return slices.ContainsFunc(active, func(f wire.Fault) bool {
		return f.Kind == faults.Cut && (f.Touches(peer, faults.In) || f.Touches(peer, faults.Out))
	})
}

// connected returns the running voters that can reach a majority, assuming that the unmanaged voters run.
func (s survey) connected() nodeList {
	return s.runningVoters().where(func(node string) bool {
		reached := append(s.runningVoters(), s.unmanaged...).where(func(peer string) bool { return !s.isCut(node, peer) })
		return len(reached) >= s.majority()
	})
}

// reachesEveryPossibleLeader reports whether a leader can be elected, and a node has a link to that leader
// whichever voter wins. Such a node can become ready, even if it is not a voter.
func (s survey) reachesEveryPossibleLeader(node string) bool {
	candidates := s.connected()
	return len(candidates) > 0 && !slices.ContainsFunc(candidates, func(voter string) bool { return s.isCut(node, voter) })
}

// countVoters says how many voters are running, and names the running nodes that do not count.
func (s survey) countVoters() string {
	text := fmt.Sprintf("the active nodes include %d of %d voters, and a majority is %d", len(s.runningVoters()), len(s.voters), s.majority())
	for _, node := range s.procs.running().without(s.voters...) {
		text += fmt.Sprintf(" (%s is not a voter)", node)
	}
	if len(s.unmanaged) > 0 {
		text += fmt.Sprintf(" (the state of %s is unknown)", s.unmanaged)
	}
	return text
}

// noQuorumAdvice says why no voter can reach a majority, and what to do. It returns "" if some voter
// can, or if the voters or their states are unknown.
func (c *cluster) noQuorumAdvice(s survey) string {
	isUnknown := len(s.voters) == 0 || len(s.unmanaged) > 0
	if isUnknown || len(s.connected()) > 0 {
		return ""
	}
	if len(s.runningVoters()) >= s.majority() {
		return fmt.Sprintf("there is no quorum: links are cut, so no voter reaches %d of the %d voters; end the cuts with: %s", s.majority(), len(s.voters), c.command("heal"))
	}
	text := "there is no quorum: " + s.countVoters()
	silent := s.voters.without(s.procs.running()...)
	if frozen := silent.where(s.procs.live().has); len(frozen) > 0 {
		text += "; resume voters with: " + c.command("resume "+frozen.String())
	}
	if down := silent.without(s.procs.live()...).without(silent.where(c.hasReportedDamage)...); len(down) > 0 {
		text += "; start voters with: " + c.command("start "+down.String())
	}
	return text
}

// noLeaderAdvice says what to do about a cluster that has no leader.
func (c *cluster) noLeaderAdvice(s survey) string {
	if len(s.unmanaged) > 0 && len(s.runningVoters()) < s.majority() {
		return s.countVoters()
	}
	if candidates := s.connected(); c.is(manual) && len(candidates) > 0 {
		if len(s.unmanaged) > 0 || !s.canCompareLogs(candidates) {
			return "start an election with: " + c.command("timeout NODE")
		}
		return "start an election, for example with: " + c.command("timeout "+s.mostUpToDate(candidates))
	}
	return cmp.Or(c.noQuorumAdvice(s), "check the nodes with: "+c.command("status"))
}

// reportStandstill says what to do if the cluster will not serve requests without the user's help.
func (c *cluster) reportStandstill(s survey) {
	leaders := c.nodes.where(func(node string) bool { return s.statuses[node].Role == "leader" })
	switch advice := c.noQuorumAdvice(s); {
	case advice != "":
		c.printf("%s", advice)
	case !c.is(manual) || len(s.statuses) == 0: // an election starts by itself, or nothing is known
	case len(s.unmanaged) > 0: // one of those voters may lead
	case len(leaders) == 0:
		c.printf("no active node leads; %s", c.noLeaderAdvice(s))
	case len(s.voters) > 0 && !slices.ContainsFunc(leaders, s.connected().has):
		c.printf("%s leads, but cannot reach a majority; %s", leaders[0], c.noLeaderAdvice(s))
	}
}

// reportNoLeader calls reportStandstill in manual mode, in which the user drives every election.
func (c *cluster) reportNoLeader() {
	if c.is(manual) {
		c.reportStandstill(c.survey())
	}
}
