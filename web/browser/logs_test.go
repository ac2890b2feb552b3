package browser_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// openManual starts five nodes in manual mode, in which no election starts by itself, makes n1 the leader
// of term 2, and opens the UI. Every log then has three entries: the configuration, and the two entries
// with which every leader begins its term (a no-op and a "lead" entry).
func openManual(t *testing.T) (*cluster, *page) {
	c := newScriptCluster(t, 5)
	c.run("start 5 --manual", "timeout n1")
	for _, n := range c.nodes {
		waitForLastIndex(t, n, 3)
	}
	p := open(t, c.nodes[2].url)
	p.resize(1366, 768)
	p.expectDown(c.nodes...)
	return c, p
}

// run runs commands of scripts/cluster.sh. For example, "timeout n2" makes n2 start an election, and
// "limit n1 3 n5" keeps n1 from sending entries above index 3 to n5. A limit that names no receiver
// applies to all other nodes.
func (c *cluster) run(commands ...string) {
	c.t.Helper()
	for _, command := range commands {
		c.script(strings.Fields(command)...)
	}
}

// strand sends an acquire to a leader that the caller has kept from committing it, and waits until the
// leader's log ends at index.
func strand(t *testing.T, leader *node, index uint64) {
	t.Helper()
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = leader.request("POST", "/v1/acquire", map[string]any{"name": "stranded", "holder": "alice", "ttl_ms": 600_000}, nil) // the outcome is unknown
	}()
	t.Cleanup(func() { <-done })
	waitForLastIndex(t, leader, index)
}

// selectFollower makes the Replicated log card show the leader's indexes for a follower.
func (p *page) selectFollower(id string) {
	p.t.Helper()
	p.clickOn(".appends [data-node=" + id + "]")
	p.waitFor("document.querySelector(%s)", ".log-row[data-node="+id+"] [data-mark=next]")
}

// checkLogs compares the Replicated log card with the nodes, and checks that its texts fit.
func (p *page) checkLogs(c *cluster, state string) {
	p.t.Helper()
	p.matchesNodes(c)
	p.checkLogsFit(state)
}

// checkLogsFit reports the texts of the Replicated log card that are shortened or cover each other.
// It also saves screenshots, if the flag -screenshots is set.
func (p *page) checkLogsFit(state string) {
	p.t.Helper()
	for _, problem := range eval[[]string](p, `(() => {
	  const texts = [...document.querySelectorAll(':is(.appends, .ballot, .log-row .snapshot) text')].filter((e) => e.textContent);
	  const overlap = (a, b) => a.left < b.right && b.left < a.right && Math.abs(a.top + a.bottom - b.top - b.bottom) < a.height;
	  const foot = document.querySelector('.logs .foot p');
	  return [
	    ...texts.filter((e) => e.textContent.endsWith('…')).map((e) => e.textContent + ' is shortened'),
	    ...texts.flatMap((a, i) => texts.slice(i + 1).filter((b) => overlap(a.getBoundingClientRect(), b.getBoundingClientRect()))
	      .map((b) => a.textContent + ' covers ' + b.textContent)),
	    ...foot.scrollHeight > foot.clientHeight + 4 ? [foot.textContent + ' is clipped'] : [],
	  ];
	})()`) {
		p.t.Errorf("%s: %s", state, problem)
	}
	p.saveThemes(state)
}

// saveThemes saves the page in both themes, if the flag -screenshots is set.
func (p *page) saveThemes(state string) {
	p.t.Helper()
	if *screenshots != "" {
		for _, theme := range []string{"dark", "light"} {
			p.setTheme(theme)
			p.waitForNoText("header .status", "no recent report") // A screenshot delays the polls.
			p.screenshot(filepath.Join(*screenshots, state+"-"+theme+".png"))
		}
	}
}

func TestAppendPanel_ExplainsRejections(t *testing.T) {
	c, p := openManual(t)
	n1, n2, n3, n4 := c.nodes[0], c.nodes[1], c.nodes[2], c.nodes[3]
	c.run("limit n1 3 n5")
	c.acquire("a", "alice")
	c.acquire("b", "alice")
	for _, n := range []*node{n2, n3, n4} {
		waitForLastIndex(t, n, 5) // a commit needs only two of them
	}
	p.waitForText(".appends [data-node=n5]", "A limit holds back the entries after 3")
	p.checkLogs(c, "limit")
	if details := p.texts(".logs :is([data-mark], .next, .match, .previous)"); len(details) > 0 {
		t.Errorf("the logs show the details %q, although no follower is selected", details)
	}

	// Make the logs diverge as in Figure 7 of the Raft paper: n1 and n2 get entries that the final leader
	// n4 does not have, and n5 lacks entries.
	c.run("limit n1 5 n2,n3,n4")
	strand(t, n1, 6)
	c.run("limit n2 3", "timeout n2")
	waitForLastIndex(t, n2, 7)
	n3.waitUntil("is in term 3", func(s status) bool { return s.Term == 3 }) // n2 can win without n3
	c.run("limit n3 3", "limit n3 7 n4", "timeout n3")
	waitForLastIndex(t, n3, 7)
	waitForLastIndex(t, n4, 7)
	c.run("limit n4 3", "partition n3,n4,n5", "timeout n4")
	waitForLastIndex(t, n4, 9)
	p.waitForText(".logs .foot", "The no-op that n3 appended in term 4 may replace it") // n3 appended it, not the current leader n4
	p.checkLogs(c, "diverged")

	c.run("heal")
	for _, n := range c.nodes {
		waitForLastIndex(t, n, 9)
	}
	for _, state := range []string{"repaired", "reloaded"} {
		p.waitForText(".logs .foot", "may skip a whole term")
		for id, rejection := range map[string]string{
			"n1": "prev 6, term 4: its entry 6 had term 2", "n2": "prev 7, term 4: its entry 7 had term 3", "n5": "prev 7, term 4: its log ended at 3",
		} {
			p.selectFollower(id)
			p.waitForText(".appends [data-node="+id+"]", "Earlier rejected "+rejection)
			p.checkLogs(c, state+"-"+id)
		}
		p.navigate(n4.url)
	}
	p.waitForText(".appends", "Leader of term 5")
	p.resize(375, 800)
	p.selectFollower("n1")
	p.checkWidth("the AppendEntries panel on a phone")
	p.checkLogsFit("phone")

	// checkLogs requires a colour for each of the terms 2 and 6.
	p.resize(1366, 768)
	c.run("timeout n3")
	p.waitForText(".appends", "Leader of term 6")
	p.checkLogs(c, "term-6")
}

func TestAppendPanel_ReplaysARejection(t *testing.T) {
	c, p := openManual(t)
	c.run("limit n1 3 n5")
	c.acquire("a", "alice")
	waitForLastIndex(t, c.nodes[1], 4)
	c.run("timeout n2")
	waitForLastIndex(t, c.nodes[4], 6)
	p.waitForText(".logs .foot", "n5 rejected the request that follows entry 4 of term 2")
	p.click("Replay last election")
	p.waitForNoText(".time", "failover")
	p.clickOn(".play")
	eval[bool](p, "document.querySelector('.scrubber').dispatchEvent(new KeyboardEvent('keydown', { key: 'Home' })), true")
	eventually(t, func() error {
		p.click("Next message")
		p.waitForFrame()
		if verdict := p.texts(".appends [data-node=n5] .verdict"); len(verdict) == 0 || verdict[0] != "Rejected" {
			return fmt.Errorf("the verdict of n5 is %q", verdict)
		}
		return nil
	})
	p.waitForText(".appends [data-node=n5]", "Its log ended at 3")
	for _, id := range []string{"n2", "n5"} {
		p.waitFor(`document.querySelector(%s)`, ".log-row[data-node="+id+`] [data-mark=compared][data-index="4"] .stroke-bad`)
	}
	p.checkLogsFit("replay")

	p.click("Back to live")
	p.resize(375, 800)
	p.click("Replay last election")
	p.waitFor(`[...document.querySelectorAll('.node, .time')].map((e) => e.getBoundingClientRect()).every((box) => box.top >= 0 && box.bottom <= innerHeight + 1)`)
	p.checkWidth("a replay on a phone")
	p.saveThemes("phone-replay")
}

// This test follows Figure 8 of the Raft paper. The names "figure-8b" and so on refer to its panels.
func TestFootnote_ExplainsAnOldEntryOnAMajority(t *testing.T) {
	c, p := openManual(t)
	n1, n2, n5 := c.nodes[0], c.nodes[1], c.nodes[4]
	c.run("limit n1 3 n3,n4,n5")
	strand(t, n1, 4)
	waitForLastIndex(t, n2, 4)
	c.run("kill n1", "limit n5 3", "timeout n5")
	waitForLastIndex(t, n5, 5)
	p.waitForText(".appends [data-node=n4]", "Accepted")
	p.checkLogs(c, "figure-8b")

	c.run("kill n5", "start n1", "limit n1 3", "limit n1 4 n2,n3", "timeout n1")
	p.waitForText(".ballot [data-node=n3]", "has already voted for n5")
	p.checkLogs(c, "lost-election")

	c.run("timeout n1")
	p.waitForText(".logs .foot", "(§5.4.2): 3 of 5 nodes store entry 4 of term 2")
	p.checkLogs(c, "figure-8c")
	c.run("limit n1 5 n2,n3")
	p.waitForNoText(".logs .foot", "§5.4.2")
	p.checkLogs(c, "figure-8e")
}

func TestBallot_ShowsASplitVoteLive(t *testing.T) {
	c := newScriptCluster(t, 5)
	c.run("start 5 --manual", "partition n1,n2")
	run(t, "fault", "cut", "--for=1h", "--server="+c.nodes[4].Address)
	c.run("timeout n1", "timeout n3", "timeout n5")
	p := open(t, c.nodes[0].url)
	p.resize(1366, 768)
	p.waitForText(".logs .foot", "Split vote (§5.2): n1 has 2 votes, n3 has 2 votes and n5 has 1 vote")
	p.checkLogs(c, "split-vote")
	c.run("heal")
	p.waitForText(".ballot [data-node=n2]", "has already voted for n1")
	p.checkLogs(c, "split-vote-healed")
}

func TestSnapshots_AppearInTheLogAndOnTheTimeline(t *testing.T) {
	c, p := openManual(t)
	c.run("isolate n5")
	c.acquire("a", "alice")
	c.acquire("b", "bob")
	c.run("compact n1")
	c.acquire("c", "carol")
	p.waitForText(".log-row[data-node=n1]", "snapshot up to 5, term 2")
	p.waitFor(`document.querySelectorAll('.time .snapshot').length === 1`)
	p.checkLogs(c, "snapshot-taken")

	c.run("heal")
	p.waitForText(".log-row[data-node=n5]", "snapshot up to 5, term 2")
	p.waitForText(".logs .foot", "InstallSnapshot")
	p.waitFor(`document.querySelectorAll('.time .snapshot').length === 2`)
	p.checkLogs(c, "snapshot-installed")
	p.showView("Events")
	p.waitForText("main", "n1 took a snapshot up to index 5, term 2")
	p.waitForText("main", "n5 installed a snapshot from n1 up to index 5, term 2")

	// A restart clears the node's trace (/v1/trace), from which the UI has learned of the installation. A
	// newly loaded UI must still show the snapshot.
	c.run("kill n5", "start n5")
	p.navigate(c.nodes[0].url)
	p.waitForText(".log-row[data-node=n5]", "snapshot up to 5")
	p.matchesNodes(c)
}

func TestAppendPanel_WorksInAutomaticMode(t *testing.T) {
	c := startScriptCluster(t, 3, steady...)
	token := c.acquire("a", "alice")
	leader := c.leader()
	follower := c.others(leader)[0]
	p := open(t, leader.url)
	p.expectDown(follower)
	p.selectFollower(follower.ID)
	p.waitForText(".appends [data-node="+follower.ID+"] .match", fmt.Sprint(token))
	p.checkLogs(c, "automatic")
	follower.kill()
	c.acquire("b", "bob")
	p.waitForText(".appends [data-node="+follower.ID+"]", "No response")
	p.checkLogs(c, "follower-down")
}
