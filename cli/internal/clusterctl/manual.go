package clusterctl

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"leasehold/client"
	"leasehold/faults"
	"leasehold/httpapi/wire"
)

// This file has the commands timeout, limit and compact, with which a user drives a cluster in manual
// mode. Such a cluster may have no leader for any length of time, so no command waits for an election.

// manualTarget opens the cluster, and returns the running node that a word names.
func (c *cluster) manualTarget(command, word string) (string, error) {
	if len(splitList([]string{word})) != 1 {
		return "", needsOneNode(command)
	}
	if err := c.open(); err != nil {
		return "", err
	}
	if !c.is(manual) {
		return "", failf("%q works only in manual mode; turn it on with: %s", command, c.command("restart --manual"))
	}
	nodes, err := c.resolve(splitList([]string{word}))
	if err != nil {
		return "", err
	}
	switch node := nodes[0]; c.state(c.processesOf(nodes), node) {
	case running:
		return node, nil
	case paused:
		return "", failf("%s is paused; resume it with: %s", node, c.command("resume "+node))
	default:
		return "", failf("%s is not running; start it with: %s", node, c.command("start "+node))
	}
}

func (c *cluster) timeout(word string) error {
	node, err := c.manualTarget("timeout", word)
	if err != nil {
		return err
	}
	var election wire.Timeout
	if err := c.request(c.ctx, http.MethodPost, c.address(node), "/v1/timeout", &election); err != nil {
		return failf("cannot time out %s: %s", node, reason(err))
	}
	term := election.Term
	c.printf("%s has timed out, and asks for votes in term %d", node, term)
	status, responds := c.settle()[node]
	s := c.survey()
	c.reportVotes(node, term, s.voters)
	switch {
	case !responds:
		c.printf("%s does not respond; check the nodes with: %s", node, c.command("status"))
	case status.Term > term:
		c.printf("%s has learned of term %d, so its election has ended", node, status.Term)
	case status.Role == "leader":
		c.printf("%s is the leader of term %d", node, term)
	case status.Leader != nil:
		c.printf("%s has lost, and follows %s in term %d", node, status.Leader.ID, term)
	case s.voters.has(node) && !s.connected().has(node):
		c.printf("%s cannot reach a majority, and remains a candidate; %s", node, cmp.Or(c.noQuorumAdvice(s), "check the nodes with: "+c.command("status")))
	default:
		c.printf("%s has not received a majority of the votes, and remains a candidate; %s", node, c.noLeaderAdvice(s))
	}
	return nil
}

// reportVotes prints the responses that a candidate has received in a term.
func (c *cluster) reportVotes(node string, term uint64, voters nodeList) {
	var trace wire.Trace
	if len(voters) == 0 || c.request(c.ctx, http.MethodGet, c.address(node), "/v1/trace?limit=20000", &trace) != nil {
		return
	}
	const granted, refused, missing = "granted by", "refused by", "no response from"
	votes := map[string]string{node: granted}
	for _, r := range trace.Records {
		if r.Type == "response" && r.RPC == "request_vote" && r.RequestTerm == term && !r.Error {
			if votes[r.Peer] = refused; r.Success {
				votes[r.Peer] = granted
			}
		}
	}
	var parts []string
	for _, vote := range []string{granted, refused, missing} {
		if nodes := voters.where(func(voter string) bool { return cmp.Or(votes[voter], missing) == vote }); len(nodes) > 0 {
			parts = append(parts, vote+" "+nodes.String())
		}
	}
	for _, other := range c.nodes.without(voters...) {
		parts = append(parts, other+" is not a voter")
	}
	c.printf("votes: %s", strings.Join(parts, "; "))
}

func (c *cluster) compact(word string) error {
	node, err := c.manualTarget("compact", word)
	if err != nil {
		return err
	}
	var snapshot wire.Compaction
	if err := c.request(c.ctx, http.MethodPost, c.address(node), "/v1/compact", &snapshot); err != nil {
		return failf("cannot compact the log of %s: %s", node, reason(err))
	}
	c.printf("%s has replaced its log up to index %d with a snapshot", node, snapshot.SnapshotIndex)
	return nil
}

func (c *cluster) limit(args []string) error {
	if len(args) < 2 {
		return usagef(`"limit" needs a node ID and a log index, and optionally the receivers, for example: limit n1 4 n2,n3`)
	}
	index, err := strconv.ParseInt(args[1], 10, 64)
	if err != nil || index < 1 {
		return usagef("INDEX must be a log index such as 4, not %q", args[1])
	}
	node, err := c.manualTarget("limit", args[0])
	if err != nil {
		return err
	}
	peers, err := c.resolve(splitList(args[2:]))
	if err != nil {
		return err
	}
	if peers.has(node) {
		return failf("%s is the sender, so it cannot be a receiver too; the other nodes are %s", node, c.nodes.without(node))
	}
	limit := faults.Fault{Kind: faults.EntryLimit, Index: index, Peers: peers, DurationMillis: longestFault.Milliseconds()}
	// A node accepts only so many faults, so the limits that the new one overrides completely are removed.
	overridden := func(old faults.Fault) bool {
		return old.Kind == faults.EntryLimit && len(c.receivers(node, old).without(c.receivers(node, limit)...)) == 0
	}
	if err := c.replaceFaults(node, limit, overridden); err != nil {
		return failf("cannot limit %s: %s", node, reason(err))
	}
	c.reportLimits(node, c.settle()[node].Faults)
	return nil
}

// receivers returns the nodes to which a limit of the sender applies.
func (d *directory) receivers(sender string, limit faults.Fault) nodeList {
	return d.nodes.without(sender).where(func(peer string) bool { return len(limit.Peers) == 0 || slices.Contains(limit.Peers, peer) })
}

// reportLimits prints the limits that apply among the active faults of a node, which are listed oldest first.
func (c *cluster) reportLimits(node string, active []wire.Fault) {
	limits := map[string]int64{}
	for _, f := range active {
		if f.Kind == faults.EntryLimit {
			for _, peer := range c.receivers(node, f.Fault) {
				limits[peer] = f.Index
			}
		}
	}
	for _, index := range slices.Compact(slices.Sorted(maps.Values(limits))) {
		c.printf("%s sends no entry above index %d to %s", node, index, c.nodes.where(func(peer string) bool { return limits[peer] == index }))
	}
	if len(limits) > 0 {
		c.printf("a limit lasts until its sender stops, or until you run: %s", c.command("heal"))
	}
}

// settle waits, in manual mode, until the messages that a command has caused seem to have arrived, so that
// the next command does not overtake them. It returns the statuses of the running nodes. The wait is short
// even if clients keep the cluster busy.
func (c *cluster) settle() (statuses map[string]wire.Status) {
	if !c.is(manual) {
		return nil
	}
	c.unlock()
	const quiet = 300 * time.Millisecond // a leader sends at least three requests to each follower in this time
	nodes, last, changed := c.processes().running(), "", time.Now()
	c.await(3*time.Second, func() bool {
		began, state := time.Now(), ""
		statuses = c.statuses(nodes)
		for _, node := range nodes {
			s := statuses[node]
			state += fmt.Sprintln(s.Role, s.Term, s.Leader, s.LastIndex, s.CommitIndex, s.SnapshotIndex)
		}
		if state != last {
			last, changed = state, time.Now()
		}
		return began.Sub(changed) >= quiet
	})
	return statuses
}

// request sends a request without a body to a server, and decodes the response. It serves the routes that
// package client cannot request from a chosen node, and the responses from which c.api must not learn.
func (c *cluster) request(ctx context.Context, method, address, path string, response any) error {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://"+address+path, nil)
	if err != nil {
		return err
	}
	if c.Key != "" {
		req.Header.Set("X-Leasehold-Key", c.Key)
	}
	resp, err := probeClient.Transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return json.NewDecoder(resp.Body).Decode(response)
	}
	problem := wire.Problem{Detail: resp.Status}
	_ = json.NewDecoder(resp.Body).Decode(&problem) // otherwise the status is the detail
	return &client.Error{Status: resp.StatusCode, Detail: problem.Detail}
}
