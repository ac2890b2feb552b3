package browser_test

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/chromedp/chromedp/kb"
)

// act chooses an item from the menu of a node.
func (p *page) act(n *node, item string) {
	p.t.Helper()
	p.clickOn(".node[data-node=" + n.ID + "]")
	p.clickElement(item, format(`[...document.querySelectorAll('.menu button')].find((e) => e.querySelector('b').textContent === %s)`, item))
}

// waitForNode waits until a node is drawn with a role, or with the reason for its silence.
func (p *page) waitForNode(n *node, title string) {
	p.t.Helper()
	p.waitFor(`document.querySelector(%s).ariaDescription === %s`, ".node[data-node="+n.ID+"]", title)
}

func waitForProcess(t *testing.T, c *cluster, n *node, state string) {
	t.Helper()
	eventually(t, func() error {
		if table := c.script("status"); !regexp.MustCompile(n.Address + ` +` + state).MatchString(table) {
			return fmt.Errorf("%s is not %s:\n%s", n.ID, state, table)
		}
		return nil
	})
}

func TestNodeMenu_ActsOnRealProcesses(t *testing.T) {
	c := startScriptCluster(t, 3, steady...)
	n := c.others(c.leader())[0]
	p := open(t, n.url)
	p.waitForText(".welcome", "Three real processes")
	p.checkAccessibility("the welcome")

	for _, step := range []struct{ item, process, drawn string }{
		{"Crash", "dead", "Down"},
		{"Restart", "running", "Follower"},
		{"Pause", "paused", "Paused"},
		{"Resume", "running", "Follower"},
		{"Isolate", "running", "Pre-candidate"},
		{"Reconnect", "running", "Follower"},
		{"Make leader", "running", "Leader"},
	} {
		p.act(n, step.item)
		waitForProcess(t, c, n, step.process)
		p.waitForNode(n, step.drawn)
		switch step.item {
		case "Isolate":
			p.waitForStatus(n.ID + " cut off")
		case "Reconnect":
			// The node may follow the leader before it has responded to a probe. Until then, the leader
			// refuses a transfer to that node.
			c.leader().waitUntil("reaches "+n.ID, func(s status) bool {
				return slices.Contains(s.Peers, peerStatus{ID: n.ID, Reachable: true})
			})
		}
	}
	if leader := c.leader(); leader != n {
		t.Errorf("%s is the leader, want %s", leader.ID, n.ID)
	}
}

func TestClusterView_WorksByKeyboard(t *testing.T) {
	c := startScriptCluster(t, 3, steady...)
	token := c.acquire("jobs/nightly", "<b>alice</b>")
	for i := range 20 {
		c.call("POST", "/v1/renew", map[string]any{"name": "jobs/nightly", "holder": "<b>alice</b>", "token": token, "value": fmt.Sprint(i)}, nil)
	}
	next := c.others(c.leader())[0]
	p := open(t, next.url)
	p.waitForStatus("Leader: ", "3 of 3 nodes up")

	// Home moves to the start of the timeline, a minute ago, when the nodes were not yet running. This
	// check comes first, because the others can take longer than a minute on a busy machine.
	p.tabTo(".scrubber")
	p.press(kb.Home)
	p.waitForStatus("Replay")
	p.waitForNode(next, "No report")
	p.press(kb.End)
	p.waitForNode(next, "Follower")
	p.press(kb.Escape)
	p.waitFor(`document.activeElement.ariaValueText === 'Live'`)

	node := ".node[data-node=" + next.ID + "]"
	p.tabTo(node)
	p.press(kb.Enter)
	p.waitFor(`document.activeElement.role === 'menu'`)
	p.checkAccessibility("the menu of a node")
	p.press(kb.ArrowUp, kb.Enter) // the last item is "Make leader"
	p.waitForStatus("Leader: " + next.ID)
	p.waitFor(`document.activeElement.matches(%s)`, node)

	p.tabTo("button.lease")
	p.press(kb.Enter)
	// Selecting a lease shows the entry that granted it, although 20 renewals have followed that entry.
	p.waitForText(".logs .foot", fmt.Sprintf("Entry %d, term", token))
	p.waitForText(".logs .foot", "<b>alice</b> acquired jobs/nightly")

	p.tabTo(".log-grid")
	p.waitForText(".log-row[data-node=n1] .cell:last-of-type", "lead")
	p.press(kb.ArrowLeft)
	p.waitForText(".logs .foot", next.ID+" now keeps the lease timers")
	p.press(kb.Escape)

	p.tabTo(".time .btn.main")
	p.press(kb.Enter)
	p.waitForStatus("Replay")
	p.waitForText(".time", next.ID+" wins") // the timing of the election decides which other labels fit
	p.tabTo(".scrubber")
	p.press(kb.Home)
	p.waitFor(`document.activeElement.ariaValueNow === '0'`)
	p.press(kb.ArrowRight)
	p.waitFor(`document.activeElement.ariaValueNow > 0 && document.querySelector('.flights > *') && !document.querySelector('.node[role=button]')`)
	p.press(" ")
	p.waitFor(`document.activeElement.ariaValueNow === '100'`)
	p.press(kb.Escape)
	p.waitFor(`document.activeElement.ariaValueText === 'Live'`)

	p.resize(375, 800)
	p.checkWidth("the Cluster view on a phone")
	p.checkAccessibility("the Cluster view on a phone")
	p.press("?")
	p.waitForText("main", "How to read the pictures")
	p.checkWidth("the help on a phone")
	p.checkAccessibility("the help")
}
