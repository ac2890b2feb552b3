package browser_test

import (
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// A player drives five new nodes in manual mode, in which no election starts by itself, using only the
// mouse. The web UI lists an equivalent shell command for each action in its transcript.
type player struct {
	*student
	commands int // the number of commands in the transcript so far
}

func newPlayer(t *testing.T, throughGateway bool) *player {
	c := newScriptCluster(t, 5)
	c.run("start 5 --manual")
	url := c.node("n3").url
	if throughGateway {
		url = c.startGateway(c.node("n1"))
	}
	p := &player{student: newStudent(t, c, url)}
	p.expectStatus(http.StatusBadGateway, url)
	p.waitForStatus("5 of 5 nodes up")
	return p
}

// choose selects an item from a node's menu, clicks the given buttons of its dialog, and waits until
// the transcript shows the command.
func (p *player) choose(id, item string, buttons ...string) {
	p.t.Helper()
	p.clickOn(".node[data-node=" + id + "]")
	p.clickIn(".menu", item)
	for _, button := range buttons {
		p.click(button)
	}
	p.waitForCommand()
}

// waitForCommand waits until the transcript has another command. It must follow every action.
func (p *player) waitForCommand() {
	p.t.Helper()
	p.waitFor("document.querySelectorAll('.transcript code:not(.dim)').length > %s", p.commands)
	p.commands = len(p.texts(".transcript code:not(.dim)"))
}

// elect times out a node and waits until it leads the term.
func (p *player) elect(id string, term int) {
	p.t.Helper()
	p.waitForText(".node[data-node="+id+"]", fmt.Sprint("term ", term-1))
	p.waitForNode(p.c.node(id), "Follower")
	p.choose(id, "Time out now")
	p.waitForStatus("Leader: "+id, fmt.Sprint("term ", term))
}

// waitForLogs waits until the entries in each node's log have the given terms. It takes one string per
// node, such as "1 2 2" for a log of three entries.
func (p *player) waitForLogs(want ...string) {
	p.t.Helper()
	eventually(p.t, func() error {
		var got []string
		for _, n := range p.c.nodes {
			var terms []uint64
			for _, entry := range n.raftLog() {
				terms = append(terms, entry.Term)
			}
			got = append(got, strings.Trim(fmt.Sprint(terms), "[]"))
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("the logs have the terms %q, want %q", got, want)
		}
		return nil
	})
}

// wipe replaces the cluster with a new one, and returns the transcript of the old cluster.
func (p *player) wipe() string {
	p.t.Helper()
	list := strings.Join(eval[[]string](p.page, "[...document.querySelectorAll('.transcript code')].map((e) => e.textContent)"), "\n")
	p.t.Logf("the transcript is:\n%s", list)
	if strings.Contains(list, "Incomplete") {
		p.t.Error("the transcript of a new cluster claims to be incomplete")
	}
	p.c.run("stop", "wipe", "start 5 --manual")
	return list
}

// replay runs the commands of a transcript in a shell.
func (p *player) replay(list string) {
	p.t.Helper()
	shell := exec.CommandContext(p.t.Context(), "sh", "-ec", strings.ReplaceAll(list, "bin/leasehold", program))
	shell.Dir, shell.Env = "../..", p.c.scriptEnv
	if out, err := shell.CombinedOutput(); err != nil {
		p.t.Fatalf("the replay failed: %v\n%s", err, out)
	}
}

func TestFreePlay_ListsCommandsThatRepeatIt(t *testing.T) {
	p := newPlayer(t, true)
	p.saveThemes("free-play-empty")
	p.elect("n1", 2)
	p.waitForLogs("1 2 2", "1 2 2", "1 2 2", "1 2 2", "1 2 2")
	p.choose("n2", "Acquire here…", "Send")
	p.waitForText(".toast", "307 not_leader from n2")

	// "Send entries up to…" injects an entry_limit fault, which keeps n1 from sending entries above an
	// index. The second limit overrides the first. "Send all entries" must later lift both limits, but
	// leave n5 isolated.
	p.choose("n5", "Isolate")
	p.choose("n1", "Send entries up to…", "n2", "Set limit")
	p.choose("n1", "Send entries up to…", "Set limit")
	p.choose("n1", "Acquire here…", "Send")
	p.waitForText(".transcript", "# 504 outcome_unknown")
	p.waitForText(".toast", "504 outcome_unknown from n1")
	p.clickOn(".node[data-node=n1]")
	p.saveThemes("free-play-menu")
	p.clickIn(".menu", "Acquire here…")
	p.saveThemes("free-play-acquire")
	p.click("Cancel")
	p.choose("n1", "Send all entries")
	p.waitForText(".transcript", "fault heal f2 --server")
	p.waitForText(".list", "bob") // bob holds the lease, although his response was outcome_unknown
	// n2 needs bob's entry to win the next election, but a commit does not need n2.
	p.waitForLogs("1 2 2 2", "1 2 2 2", "1 2 2 2", "1 2 2 2", "1 2 2")

	p.do(chromedp.Reload())
	p.waitForStatus("5 of 5 nodes up")
	p.choose("n1", "Isolate")
	p.choose("n4", "Crash")
	p.choose("n4", "Restart")
	p.waitForStatus("5 of 5 nodes up")
	p.elect("n2", 3)
	p.waitForNode(p.c.node("n1"), "Leader") // still the leader of term 2
	p.choose("n1", "Acquire here…", "Send")
	logs := []string{"1 2 2 2 2", "1 2 2 2 3 3", "1 2 2 2 3 3", "1 2 2 2 3 3", "1 2 2"}
	p.waitForLogs(logs...)
	p.checkGuideFits("free play")
	p.checkAccessibility("free play")
	p.saveThemes("free-play")
	p.click("Replay last election")
	p.saveThemes("free-play-replay")
	p.press(kb.Escape)
	p.resize(375, 800)
	p.checkWidth("free play on a phone")

	// A gateway serves only the cluster that it found first, so the replay needs a new gateway.
	list, old := p.wipe(), eval[string](p.page, "location.origin")
	p.navigate("about:blank")
	gateway := p.c.startGateway(p.c.node("n1"))
	p.replay(strings.ReplaceAll(list, strings.TrimPrefix(old, "http://"), strings.TrimPrefix(gateway, "http://")))
	p.waitForLogs(logs...)
}

func TestFreePlay_LetsTheShortestLogOverwriteFourOthers(t *testing.T) {
	p := newPlayer(t, false)
	for _, id := range []string{"n1", "n2", "n5"} {
		p.choose(id, "Send entries up to…", "Set limit")
	}
	for i, id := range []string{"n1", "n2", "n1", "n5", "n1"} {
		p.elect(id, i+2)
	}
	p.waitForLogs("1 2 2 4 4 6 6", "1 3 3", "1", "1", "1 5 5")

	// n1 replicates entries 2 to 5 to all nodes except n5. They are from earlier terms, so n1 may not
	// commit them, although a majority stores them (§5.4.2 of the Raft paper).
	p.act(p.c.node("n1"), "Send entries up to…")
	p.fill("Send entries up to index", "5")
	p.click("n5")
	p.click("Set limit")
	p.waitForCommand()
	p.waitForLogs("1 2 2 4 4 6 6", "1 2 2 4 4", "1 2 2 4 4", "1 2 2 4 4", "1 5 5")
	p.elect("n5", 7)
	p.choose("n5", "Send all entries")
	logs := slices.Repeat([]string{"1 5 5 7 7"}, 5)
	p.waitForLogs(logs...)

	list := p.wipe()
	p.waitForText(".transcript", "Click a node to act on it")
	p.replay(list)
	p.waitForLogs(logs...)
}

func TestLeftoverFaults_AreShownWithARemedyAndAnotherAddress(t *testing.T) {
	c := newScriptCluster(t, 3, steady...)
	c.run("start 3 --manual", "timeout n2", "limit n2 3")
	s := newStudent(t, c, c.node("n1").url)
	s.clickOn(".node[data-node=n1]")
	s.waitForText(".menu", "While it is down, use "+c.node("n2").Address)
	s.saveThemes("home-menu")
	s.clickOn(".backdrop")
	c.run("kill n1")
	s.waitForText(".notices", "If a reload fails, open the web UI at "+c.node("n2").Address)
	s.waitForText(".notices", "n1 is down and a limit holds back the entries of n2")
	s.saveThemes("home-down")
	s.click("Restore the cluster…")
	s.submitDialog("Switch to automatic mode", nil)
	s.waitForText("header .mode", "Automatic")
	checkHealthy(t, c, s.page)
	s.waitFor("!document.querySelector('.notices')")
}
