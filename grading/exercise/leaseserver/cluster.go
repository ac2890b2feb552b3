package leaseserver

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"leasehold/grading/exercise"
	"leasehold/internal/process"
)

// dataRace is the first line of a report of Go's race detector.
const dataRace = "WARNING: DATA RACE"

// node is one copy of the student's program. Only the experiment's goroutine uses process.
type node struct {
	name       string
	http, raft string // the addresses on which it listens; http is also its Raft ID
	args       []string
	process    *process.Process // nil while the node is down on purpose
}

func (n *node) String() string { return n.name }

// stats is the response to GET /debug/raft.
type stats struct {
	State     string `json:"state"`
	Term      uint64 `json:"term,string"`
	LastIndex uint64 `json:"last_log_index,string"`
	LastTerm  uint64 `json:"last_log_term,string"`
	Applied   uint64 `json:"applied_index,string"`
	Pending   uint64 `json:"fsm_pending,string"`
}

// startCluster starts three nodes, which have no leader yet.
func (t *trial) startCluster() {
	dir, err := os.MkdirTemp(t.job.Scratch, "cluster-")
	t.must(err)
	for _, name := range []string{"n1", "n2", "n3"} {
		n := &node{name: name}
		n.http, err = process.FreeAddress()
		t.must(err)
		n.raft, err = process.FreeAddress()
		t.must(err)
		t.nodes = append(t.nodes, n)
	}
	t.network = newNetwork(t.ctx, t.nodes)
	var peers []string
	for _, n := range t.nodes {
		proxy, err := t.network.listen(n)
		t.must(err)
		peers = append(peers, n.http+"="+proxy)
	}
	for _, n := range t.nodes {
		n.args = []string{
			"--http", n.http, "--raft", n.raft, "--data", filepath.Join(dir, n.name),
			"--peers", strings.Join(peers, ","), "--election-timeout", t.timeout.String(),
		}
	}
	t.term = 1 // the term of the entry that lists the members
	t.start(t.nodes...)
	t.forget()
}

func (t *trial) stopCluster() {
	for _, n := range t.nodes {
		if n.process != nil {
			n.process.Kill()
		}
	}
	if t.network != nil {
		t.network.close()
	}
}

// start starts nodes, and waits until they respond.
func (t *trial) start(nodes ...*node) {
	for _, n := range nodes {
		cmd := t.job.Cmd(n.args...)
		// A program that was built with -race would otherwise print its report and continue.
		cmd.Env = append(cmd.Env, "GORACE=halt_on_error=1")
		var err error
		n.process, err = process.Start(cmd)
		t.must(err)
	}
	for _, n := range nodes {
		deadline := time.Now().Add(patience)
		for t.stats(n).State == "" {
			t.checkRunning()
			if time.Now().After(deadline) {
				t.failWithOutput(n, fmt.Sprintf("%s did not respond to GET /debug/raft within %v of its start.", n, patience),
					"The given main.go serves that route after newTable, Restore and newServer have returned, so none of them may wait.")
			}
			t.sleepUntil(time.Now().Add(pollInterval))
		}
		t.network.setUp(n, true)
	}
}

func (t *trial) kill(nodes ...*node) {
	t.checkRunning()
	for _, n := range nodes {
		t.network.setUp(n, false)
		n.process.Kill()
		n.process = nil
	}
}

// restartAll kills all nodes and starts them again. They then have no leader.
func (t *trial) restartAll() {
	t.awaitReplication()
	t.kill(t.nodes...)
	t.notef("check", "kills all three nodes and starts them again")
	t.start(t.nodes...)
}

// checkRunning fails if a node has exited by itself.
func (t *trial) checkRunning() {
	for _, n := range t.nodes {
		if n.process == nil || !n.process.Exited() {
			continue
		}
		output := strings.Join(n.process.Output(200), "\n")
		t.retry = strings.Contains(output, "address already in use") // Another program may have taken the port.
		t.notef(n, "exits (%v)", n.process.State())
		advice := ""
		if strings.Contains(output, "failed to load any existing snapshots") {
			advice = "Your Restore returned an error for the bytes that your Persist had written."
		} else if strings.Contains(output, dataRace) {
			advice = "The race detector found two goroutines that use the same data without a lock. Hold the table's mutex for " +
				"every access, and let Snapshot copy or encode the table before it returns."
		}
		t.failWithOutput(n, n.name+" stopped by itself. Its output should show why.", advice)
	}
}

// failWithOutput ends the experiment with the output of a node. Of a panic or a data race it shows
// the beginning, which names the cause and the line.
func (t *trial) failWithOutput(n *node, explanation, hint string) {
	const shown = 10
	lines := n.process.Output(200)
	first := slices.IndexFunc(lines, func(line string) bool {
		return strings.Contains(line, "panic") || strings.HasPrefix(line, "fatal error:") || line == dataRace
	})
	if first < 0 {
		first = max(len(lines)-shown, 0)
	}
	lines = lines[first:min(first+shown, len(lines))]
	t.stop(&exercise.Failure{Story: t.story.Timeline(), Rule: ruleAPI, Explanation: explanation, Hint: hint, Output: lines})
}

// stats returns the state of Raft on a node, or the zero value if the node does not respond.
func (t *trial) stats(n *node) (s stats) {
	_, body, err := t.exchange(http.MethodGet, n, "/debug/raft", nil, 3*time.Second)
	if err != nil || json.Unmarshal(body, &s) != nil {
		return stats{}
	}
	return s
}

// elect makes a node the leader. Its log must be up to date.
func (t *trial) elect(n *node) {
	t.campaign(n)
	t.notef(n, "is elected leader")
}

// handOver is like elect, while all nodes are connected and have a leader. That leader may append
// entries at any time, so the third node receives no more of them, and can always vote for n.
func (t *trial) handOver(n *node) {
	old := t.leader
	t.network.hold(func(m message) bool { return entries(m) && m.caller == old && m.callee != n })
	last := t.stats(old).LastIndex
	t.await(n.name+" has the leader's log", func() bool {
		s := t.stats(n)
		return max(s.LastIndex, s.Applied) >= last // LastIndex does not include a snapshot.
	})
	t.elect(n)
	t.network.heal()
}

// campaign is like elect, but adds nothing to the story.
func (t *trial) campaign(n *node) {
	t.startElection(n)
	t.awaitElection(n)
}

func (t *trial) startElection(n *node) {
	if err := t.network.timeoutNow(n); err != nil {
		t.checkRunning()
		t.inconclusive(fmt.Sprintf("%s could not be told to start an election (%v)", n, err))
	}
}

func (t *trial) awaitElection(n *node) {
	t.await(n.name+" is elected", func() bool {
		s := t.stats(n)
		if s.State != "Leader" || s.Term <= t.term {
			return false
		}
		t.leader, t.term = n, s.Term
		return true
	})
}

// begin elects n1, which is how most experiments start, and returns the three nodes.
func (t *trial) begin() (n1, n2, n3 *node) {
	t.campaign(t.nodes[0])
	t.forget()
	return t.nodes[0], t.nodes[1], t.nodes[2]
}

func (t *trial) delayEntries() {
	t.network.hold(entries)
	t.notef("network", "delays %s's log entries, so nothing can be committed", t.leader)
}

func (t *trial) deliverEntries() {
	t.network.heal()
	t.notef("network", "delivers the entries")
}

// successor returns the follower with the most up-to-date log, which can win an election.
func (t *trial) successor() *node {
	followers := slices.DeleteFunc(slices.Clone(t.nodes), func(n *node) bool { return n == t.leader })
	return slices.MaxFunc(followers, func(a, b *node) int {
		x, y := t.stats(a), t.stats(b)
		return cmp.Or(cmp.Compare(x.LastTerm, y.LastTerm), cmp.Compare(x.LastIndex, y.LastIndex))
	})
}

// awaitReplication waits until all nodes have applied the entries that the leader has now.
func (t *trial) awaitReplication() {
	last := t.stats(t.leader).LastIndex
	for _, n := range t.nodes {
		var s stats
		if t.within(directedTimeout/2, func() bool { s = t.stats(n); return s.Applied >= last && s.Pending == 0 }) {
			continue
		}
		if s.Pending > 0 { // Raft has done its part.
			t.notef(n, "has committed entries that wait for Apply")
			t.fail(ruleAPI, fmt.Sprintf("Apply did not return on %s within %v.", n, directedTimeout/2),
				"Apply runs on the followers too. Look for a mutex that is never unlocked, or for a channel from which only the leader receives.")
		}
		t.inconclusive("timed out while waiting until " + n.name + " has applied the leader's log")
	}
}

// snapshot makes a node take a snapshot, and returns the beginning of its content.
func (t *trial) snapshot(n *node) []byte {
	r := reply{node: n}
	response, body, err := t.exchange(http.MethodPost, n, "/debug/snapshot", nil, patience)
	if r.decode(response, body, err); r.status == http.StatusOK {
		return body
	}
	t.notef(n, "is told to take a snapshot → %s", r.outcome())
	if strings.Contains(r.Detail, "not implemented yet") {
		t.fail(ruleDurable, "Snapshot is not written yet.", "Write Snapshot and Restore in table.go.")
	}
	t.checkRunning()
	t.failWithOutput(n, fmt.Sprintf("%s could not take a snapshot. Your Snapshot or Persist returned an error or did not return.", n), "")
	return nil
}
