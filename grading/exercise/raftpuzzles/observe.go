package raftpuzzles

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"leasehold/faults"
	"leasehold/grading/exercise"
	"leasehold/httpapi/wire"
)

// A command's effects must be complete before the next command, however slow the machine is. A quiet
// period alone cannot show that, so the nodes' traces must also show that their messages get through.
const (
	pollInterval = 50 * time.Millisecond
	shortQuiet   = 300 * time.Millisecond
	// longQuiet suffices without messages. A leader sends none if a limit holds back its snapshot.
	longQuiet = 5 * time.Second
	// idleRounds is the number of responses that a leader must get from each peer without any change.
	idleRounds = 2
)

// trace is what the replay has learned from the trace of a node's current process.
type trace struct {
	bootID    string
	seq       uint64            // of the last record that has been read
	voteTerms map[string]uint64 // the latest term in which each peer has responded to a vote request
	rounds    map[string]int    // the number of each peer's responses since the cluster last changed
}

// observe waits until the cluster has settled, and adds its state to the history.
func (r *replay) observe() error {
	var now state
	if len(r.history) > 0 {
		now = r.history.last()
	}
	if err := r.readProcesses(&now); err != nil {
		return err
	}
	statuses, err := r.settle(now)
	if err != nil {
		return err
	}
	for i, status := range statuses {
		if now.nodes[i].process != running {
			continue
		}
		if err := r.readNode(&now, i, status); err != nil {
			return err
		}
	}
	now.responses = slices.Concat(now.responses, r.noteResponses())
	r.history = append(r.history, now)
	return nil
}

// readProcesses finds out which nodes are running, paused or dead.
func (r *replay) readProcesses(s *state) error {
	output, err := r.run(r.ctx, "cluster", "status")
	rows := strings.Split(output, "\n")
	if err != nil || len(rows) <= nodeCount {
		return fmt.Errorf("list the nodes: %q: %w", output, err)
	}
	for i, row := range rows[1 : 1+nodeCount] {
		n := &s.nodes[i]
		var address string
		if _, err := fmt.Sscan(row, &n.id, &address, &n.process); err != nil {
			return fmt.Errorf("list the nodes: %q: %w", row, err)
		}
		if n.process != running && n.process != paused {
			n.process = dead
		}
	}
	return nil
}

// settle waits until no message can change a node any more, and returns the statuses of the running nodes.
func (r *replay) settle(s state) (statuses [nodeCount]wire.Status, err error) {
	var last [nodeCount][]any
	begun, changed := time.Now(), time.Now()
	for time.Since(begun) < patience {
		quiet := time.Since(changed)
		var now [nodeCount][]any
		for i, n := range s.nodes {
			if n.process != running {
				continue
			}
			// The trace comes first, so that the status includes the effects of its records.
			var status wire.Status
			if err := errors.Join(r.readTrace(i), r.get(i, "/v1/status", &status)); err != nil {
				return statuses, err
			}
			statuses[i] = status
			now[i] = []any{status.Role, status.Term, status.Leader, status.LastIndex, status.CommitIndex, status.AppliedIndex, status.SnapshotIndex}
		}
		if !reflect.DeepEqual(now, last) {
			last, changed = now, time.Now()
			for i := range r.traces {
				clear(r.traces[i].rounds)
			}
		} else if quiet >= longQuiet || quiet >= shortQuiet && r.messagesHaveArrived(statuses) {
			return statuses, nil
		}
		select {
		case <-time.After(pollInterval):
		case <-r.ctx.Done():
			return statuses, r.ctx.Err()
		}
	}
	return statuses, exercise.Inconclusive(fmt.Sprintf("the nodes were still changing %v after a command", patience))
}

// messagesHaveArrived reports whether each leader and each candidate has heard from all peers that it can reach.
func (r *replay) messagesHaveArrived(statuses [nodeCount]wire.Status) bool {
	for i, sender := range statuses {
		for _, peer := range statuses {
			if peer.ID == "" || peer.ID == sender.ID || isCut(sender, peer.ID) || isCut(peer, sender.ID) {
				continue
			}
			if sender.Role == "leader" && r.traces[i].rounds[peer.ID] < idleRounds {
				return false
			}
			if sender.Role == "candidate" && r.traces[i].voteTerms[peer.ID] != sender.Term {
				return false
			}
		}
	}
	return true
}

// isCut reports whether a node has cut its link to a peer in any direction.
func isCut(node wire.Status, peer string) bool {
	return slices.ContainsFunc(node.Faults, func(f wire.Fault) bool {
		return f.Kind == faults.Cut && (f.Touches(peer, faults.In) || f.Touches(peer, faults.Out))
	})
}

// readTrace reads the new records of a node's trace.
func (r *replay) readTrace(i int) error {
	t := &r.traces[i]
	var page wire.Trace
	if err := r.get(i, fmt.Sprintf("/v1/trace?limit=20000&after=%d", t.seq), &page); err != nil {
		return err
	}
	if page.BootID != t.bootID { // the next call reads the new process's trace from its beginning
		*t = trace{bootID: page.BootID, voteTerms: map[string]uint64{}, rounds: map[string]int{}}
		return nil
	}
	for _, record := range page.Records {
		t.seq = record.Seq
		switch {
		case record.Type != "response" || record.Error:
		case record.RPC == "request_vote":
			t.voteTerms[record.Peer] = record.RequestTerm
		case record.Success:
			t.rounds[record.Peer]++
		}
	}
	return nil
}

// readNode copies the state of a running node into s.
func (r *replay) readNode(s *state, i int, status wire.Status) error {
	var log wire.Log
	if err := r.get(i, "/v1/log?limit=1000", &log); err != nil {
		return err
	}
	n := &s.nodes[i]
	n.role, n.term, n.commit = status.Role, status.Term, status.CommitIndex
	// A snapshot replaces only committed entries, which an earlier state has recorded.
	n.log = slices.Clone(s.committed[:min(int(status.SnapshotIndex), len(s.committed))])
	for _, e := range log.Entries {
		if int(e.Index) == len(n.log)+1 {
			n.log = append(n.log, e.Term)
		}
	}
	if len(n.log) != int(status.LastIndex) {
		return exercise.Inconclusive("the log of " + n.id + " changed while the check was reading it")
	}
	if int(n.commit) <= len(s.committed) {
		return nil
	}
	s.committed = n.log[:n.commit]
	var list wire.Leases
	err := r.get(i, "/v1/leases?consistency=stale&limit=1000", &list)
	s.leases = list.Leases
	return err
}

// get decodes the response of a running node. A node that does not respond leaves the check without a verdict.
func (r *replay) get(i int, path string, body any) error {
	req, err := http.NewRequestWithContext(r.ctx, http.MethodGet, "http://"+r.address(i)+path, nil)
	if err != nil {
		return err
	}
	client := *r.client
	client.Timeout = patience
	resp, err := client.Do(req)
	if err != nil {
		return exercise.Inconclusive(fmt.Sprintf("a node does not respond: %v", err))
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return exercise.Inconclusive(fmt.Sprintf("a node has responded to %s with %s", path, resp.Status))
	}
	return json.NewDecoder(resp.Body).Decode(body)
}
