package browser_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

func waitForLastIndex(t *testing.T, n *node, want uint64) {
	t.Helper()
	eventually(t, func() error {
		s, err := n.status()
		if err == nil && s.LastIndex != want {
			return fmt.Errorf("the log of %s ends at index %d, want %d", n.ID, s.LastIndex, want)
		}
		return err
	})
}

// In manual mode, no election starts until the user times out a node. A lease's token is the index of the
// entry that granted it, and every new leader appends two entries, so the logs later end at token+2.
func TestManualMode_IsControlledFromTheUI(t *testing.T) {
	c := startScriptCluster(t, 3, steady...)
	n1, n2, n3 := c.nodes[0], c.nodes[1], c.nodes[2]
	token := c.acquire("jobs/nightly", "alice")
	for _, n := range c.nodes {
		waitForLastIndex(t, n, token)
	}
	p := open(t, n1.url)
	p.expectDown(c.nodes...)
	p.waitForStatus("3 of 3 nodes up")

	p.clickIn("header", "Automatic mode")
	p.waitForText("dialog", "restarts all nodes")
	p.submitDialog("Switch to manual mode", nil)
	p.waitFor("!document.querySelector('dialog')")
	p.waitForStatus("No leader", "3 of 3 nodes up")
	p.waitForText(".map .legend", "No election starts by itself")

	// The switch has restarted the nodes. They have applied no entries yet, but a newly loaded UI still
	// shows their logs.
	p.navigate(n2.url)
	p.waitForText(".log-row[data-node=n3]", "acquire")
	p.waitForText(".list", "knows no leases until a leader")

	// A limit is an injected fault that keeps a node from sending entries above an index. If it is set
	// before the election, it holds back the first entries of the new term.
	p.act(n2, "Send entries up to…")
	for _, peer := range []*node{n1, n3} {
		p.click(peer.ID)
	}
	p.click("Set limit")
	p.waitForText("dialog", "Select at least one node.")
	p.click(n3.ID)
	p.waitForText("dialog code", fmt.Sprintf("scripts/cluster.sh limit n2 %d n3", token))
	p.checkAccessibility("the dialog for a limit")
	p.click("Set limit")
	p.waitForStatus("limit on n2")

	p.clickOn(".node[data-node=n2]")
	p.waitForText(".menu", "scripts/cluster.sh timeout n2")
	p.press(kb.Escape)
	p.act(n2, "Time out now")
	p.waitForStatus("Leader: n2")
	waitForLastIndex(t, n1, token+2)
	p.waitForText(".map", "follows n2")
	waitForLastIndex(t, n3, token)
	p.act(n2, "Send all entries")
	waitForLastIndex(t, n3, token+2)

	n1.waitUntilApplied(token) // a snapshot covers only applied entries
	p.clickOn(".node[data-node=n1]")
	p.waitForText(".menu", "scripts/cluster.sh compact n1")
	if items := p.texts(".menu button b"); slices.Contains(items, "Make leader") {
		t.Errorf("the menu offers a transfer, which manual mode refuses: %q", items)
	}
	p.press(kb.Escape)
	p.act(n1, "Take a snapshot")
	p.waitForText(".toast", "n1 has replaced its entries up to index")
	if log := n1.raftLog(); len(log) > 0 && log[0].Index <= token {
		t.Errorf("after the snapshot, the log of n1 begins at index %d", log[0].Index)
	}

	p.act(n2, "Cut link to…")
	p.click(n3.ID)
	p.waitForText("dialog code", "leasehold fault cut --peers n3 --for 24h --server "+n2.Address)
	p.click("Cut")
	p.waitForStatus("1 link cut")
	waitForLastIndex(t, n1, c.acquire("db/primary", "bob"))
	waitForLastIndex(t, n3, token+2)

	p.resize(375, 800)
	p.checkWidth("manual mode on a phone")
	p.clickIn("header", "Manual mode")
	p.submitDialog("Switch to automatic mode", nil)
	p.waitForText("header .mode", "Automatic")
	p.waitForStatus("Leader: ", "3 of 3 nodes up")
	p.waitForNoText("header .status", "fault")
	p.waitForText(".list", "alice")
}

// startStuckCluster returns a page whose leader, n1, can commit nothing, as after an abandoned scenario.
func startStuckCluster(t *testing.T) *student {
	c := newScriptCluster(t, 3, steady...)
	c.run("start 3 --manual", "limit n1 1", "timeout n1")
	s := newStudent(t, c, c.node("n2").url+"/#leases")
	s.waitForStatus("Leader: n1", "limit on n1")
	return s
}

func TestManualMode_AdvisesNoRetryThatALimitPrevents(t *testing.T) {
	s := startStuckCluster(t)
	s.click("Acquire")
	s.submitDialog("Acquire", nil)
	s.waitForText("dialog [role=alert]", "A limit keeps the entries of n1 from a majority")
	if text := s.texts("dialog [role=alert]")[0]; strings.Contains(text, "retry") {
		t.Errorf("the error %q advises a retry, which cannot succeed", text)
	}
}

func TestManualMode_OffersToRestoreAfterTheUserHasContinuedByHand(t *testing.T) {
	s := startStuckCluster(t)
	s.waitForText(".notices", "Restore the cluster")
	s.showView("Cluster")
	s.act(s.c.node("n3"), "Isolate")
	s.waitForStatus("n3 cut off")
	s.waitForText(".notices", "links are cut")
	s.waitForText(".notices", "a limit holds back the entries of n1")
}

func TestManualMode_OffersToRestoreIfAScenarioHasOnlySwitchedTheMode(t *testing.T) {
	c := startScriptCluster(t, 3, steady...)
	s := newStudent(t, c, c.node("n1").url)
	// The response to the switch is held back, so that the dialog is hidden before the switch has ended.
	eval[bool](s.page, `((send) => {
	  const hidden = new Promise((resolve) => addEventListener('close', resolve, true));
	  window.fetch = (url, options) => (url.endsWith('/v1/control') ? send(url, options).finally(() => hidden) : send(url, options));
	})(fetch), true`)
	s.startScenario("Split the network")
	s.submitDialog("Switch to manual mode", nil)
	s.click("Hide")
	s.waitForText(".notices", "by itself: there is no leader. Restore the cluster")
	s.do(chromedp.Reload())
	s.waitForText(".notices", "by itself: there is no leader. Restore the cluster")
}

func TestManualMode_OffersNoRestoreDuringPlayOnANewCluster(t *testing.T) {
	c := newScriptCluster(t, 3, steady...)
	c.run("start 3 --manual")
	s := newStudent(t, c, c.node("n1").url)
	check := func(status ...string) {
		t.Helper()
		s.waitForStatus(status...)
		if notices := s.texts(".notices"); strings.Contains(strings.Join(notices, " "), "Restore the cluster") {
			t.Errorf("with the status %q, the notices are %q, want no offer to restore the cluster", status, notices)
		}
	}
	check("No leader", "3 of 3 nodes up")
	s.act(c.node("n1"), "Time out now")
	check("Leader: n1")
	s.act(c.node("n3"), "Isolate")
	check("n3 cut off")
}

func TestModeSwitch_WithoutProcessControlShowsTheCommand(t *testing.T) {
	c := startCluster(t, 1, "--lab")
	p := open(t, c.nodes[0].url)
	p.clickIn("header", "Automatic mode")
	p.waitForText("dialog", "Restart them with --lab-manual")
	if buttons := p.texts("dialog button"); !slices.Equal(buttons, []string{"Close"}) {
		t.Errorf("the dialog has the buttons %q, want only Close", buttons)
	}
}
