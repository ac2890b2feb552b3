package browser_test

import (
	"flag"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

var linger = flag.Duration("linger", 0, "how long the user waits at each step of a guided scenario")

// linger simulates a user who reads slowly, if the flag -linger is set.
func (p *page) linger() {
	for end := time.Now().Add(*linger); time.Now().Before(end); {
		p.do(chromedp.Sleep(time.Second))
	}
}

// reachStep waits until a step of the running scenario waits for the user and its replay has paused.
// It returns the text of the step.
func (p *page) reachStep(step int) string {
	p.t.Helper()
	p.waitForText(".guide .where", fmt.Sprint(step, " of "))
	p.waitFor(`document.querySelector('.guide .main').ariaDisabled === 'false'`)
	p.waitForFrame()
	p.waitFor(`!document.querySelector('.status .chip') ||
	  ![...document.querySelectorAll('.time button')].some((b) => (b.ariaLabel ?? b.textContent) === 'Pause')`)
	p.linger()
	return strings.Join(p.texts(".step-text > *"), ". ")
}

// startScenario clicks a scenario on the welcome screen or in the bar above the nodes.
func (p *page) startScenario(name string) {
	p.t.Helper()
	p.waitForText(".pick, .welcome button", name)
	p.clickElement(name, format(`[...document.querySelectorAll('.pick, .welcome button')].find((e) => e.textContent.includes(%s))`, name))
}

// checkHealthy waits until the scenario has ended, and all nodes are up, connected and without faults.
func checkHealthy(t *testing.T, c *cluster, p *page) {
	t.Helper()
	p.waitFor(`!document.querySelector('.guide')`)
	p.waitForStatus("Leader: ", fmt.Sprintf("%d of %[1]d nodes up", len(c.nodes)))
	c.waitUntilReady()
	for _, n := range c.nodes {
		if status, err := n.status(); err != nil || len(status.Faults) > 0 {
			t.Errorf("%s has the faults %v, error %v", n.ID, status.Faults, err)
		}
	}
	var listed struct{ Leases []struct{ Name string } }
	c.call("GET", "/v1/leases?prefix=demo/", nil, &listed)
	if len(listed.Leases) > 0 {
		t.Errorf("the scenario has left the leases %v", listed.Leases)
	}
}

// checkCells compares the log entries that the UI draws for each node with that node's own log, and
// returns how many entries it compared.
func checkCells(t *testing.T, p *page, nodes []*node) (compared int) {
	t.Helper()
	labels := map[string]string{"noop": "no-op", "configuration": "config"}
	for _, n := range nodes {
		log := n.raftLog()
		cells := eval[[]struct {
			Index int
			Text  []string
		}](p, `[...document.querySelectorAll(%s)].map((cell) => ({
		  Index: Number(cell.dataset.index), Text: [...cell.querySelectorAll('text')].map((e) => e.textContent),
		}))`, ".log-row[data-node="+n.ID+"] .cell")
		for _, cell := range cells {
			entry := log[cell.Index-1]
			want := []string{fmt.Sprint(entry.Term), entry.Kind}
			if label, ok := labels[entry.Kind]; ok {
				want[1] = label
			}
			if len(cell.Text) < 2 || !slices.Equal(cell.Text[:2], want) {
				t.Errorf("entry %d of %s is drawn as %q, but its log has %q", cell.Index, n.ID, cell.Text, want)
			}
			compared++
		}
	}
	return compared
}

func match(t *testing.T, pattern, text string) []string {
	t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if found == nil {
		t.Fatalf("%q does not match %s", text, pattern)
	}
	return found
}

func TestCrashScenario_ReplaysTheVotesThatTheNodesLogged(t *testing.T) {
	c := startScriptCluster(t, 5, slices.Concat(steady, []string{"--log-level=debug"})...)
	c.acquire("jobs/nightly", "alice")
	old := c.leader()
	p := open(t, old.url) // the scenario kills the node that served the page
	p.waitForStatus("Leader: "+old.ID, "5 of 5 nodes up")
	p.startScenario("Crash the leader")
	p.reachStep(1)
	p.clickOn(".guide .main")

	match(t, old.ID+", the leader, has crashed", p.reachStep(2))
	if _, err := old.status(); err == nil {
		t.Fatalf("%s still responds", old.ID)
	}
	p.waitForStatus("Replay", "No leader", "4 of 5 nodes up")
	p.click("Next")
	match(t, "pre-vote", p.reachStep(3))
	p.click("Next")

	step := match(t, `(n\d) needs one more .*vote to win term (\d+)\. .* one from (n\d)\. The vote from (n\d) is in flight`, p.reachStep(4))
	winner, term, voters := c.node(step[1]), step[2], step[3:]
	log := winner.logFile()
	match(t, "election won: term="+term+" tally=3", log)
	counted := func(id string) bool { return strings.Contains(log, ": vote granted: from="+id+" term="+term+" ") }
	// The guide names two voters, but four nodes are running. A candidate stops counting at a majority, so
	// the winner may have counted the vote of the remaining node, third, instead of a named voter's.
	third := c.others(old, winner, c.node(voters[0]), c.node(voters[1]))[0]
	for _, voter := range voters {
		p.waitForText(".ballot [data-node="+voter+"]", "Voted for "+winner.ID)
		if !counted(voter) && !counted(third.ID) {
			t.Errorf("the replay shows a vote from %s, which is not in the log of %s", voter, winner.ID)
		}
	}
	verdict := p.texts(".ballot [data-node=" + third.ID + "]")[0]
	if strings.Contains(verdict, "Refused") && counted(third.ID) {
		t.Errorf("the replay shows %q for %s, whose vote %s has counted", verdict, third.ID, winner.ID)
	}
	if strings.Contains(verdict, "still follows") {
		match(t, "rejecting vote request since we have a leader: from="+winner.Address, third.logFile())
	}
	// If two nodes compete for the term, the status may name either of them.
	p.waitForStatus(" is a candidate in term " + term)
	p.waitForText(".ballot .title", "Votes for "+winner.ID+" in term "+term)
	p.checkAccessibility("a replayed election")
	p.click("Next")

	p.reachStep(5)
	p.waitForStatus("Leader: "+winner.ID, "term "+term)
	if compared := checkCells(t, p, c.others(old)); compared < 4*4 {
		t.Errorf("only %d cells are drawn", compared)
	}
	p.click("Restart " + old.ID)
	checkHealthy(t, c, p)
}

func TestCrashScenario_RestoresTheClusterWhenEndedEarly(t *testing.T) {
	c := startScriptCluster(t, 3, steady...)
	p := open(t, c.nodes[0].url)
	p.waitForStatus("Leader: ", "3 of 3 nodes up")
	p.expectStatus(http.StatusServiceUnavailable, "/v1/") // the cleanup may overlap an election

	p.startScenario("Crash the leader")
	p.reachStep(1)
	p.clickOn(".guide .main")
	p.waitForStatus("2 of 3 nodes up")
	p.click("End scenario")
	checkHealthy(t, c, p)
}

func TestCrashScenario_RestoresTheClusterWhenItsPageIsLeft(t *testing.T) {
	c := startScriptCluster(t, 3, steady...)
	p := open(t, c.others(c.leader())[0].url)
	p.waitForStatus("Leader: ", "3 of 3 nodes up")
	p.expectStatus(http.StatusServiceUnavailable, "/v1/")
	p.expectDown(c.nodes...) // the reloaded page may poll the old leader before it has started

	p.startScenario("Crash the leader")
	p.reachStep(1)
	p.clickOn(".guide .main")
	p.reachStep(2)
	p.do(chromedp.Reload())
	checkHealthy(t, c, p)
}
