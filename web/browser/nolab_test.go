package browser_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// Without --lab and --lab-control, /v1/trace and /v1/control respond with 404, and the browser logs every
// such response on its console. Any unexpected console message fails a test, so this test also proves that
// the UI requests neither path.
func TestUI_WorksWithoutLabMode(t *testing.T) {
	c := startCluster(t, 3, steady...)
	leader := c.leader()
	follower := c.others(leader)[0]
	p := open(t, leader.url)
	p.waitForStatus("Leader: "+leader.ID, "3 of 3 nodes up")
	p.waitForNoText("header", "Automatic mode")
	checkLeases(p, c, "plain-")

	p.waitForText("main", "To see messages, start the nodes with")
	for _, name := range []string{"Crash the leader", "Split the network", "Replay last election"} {
		p.click(name)
		p.waitForText("dialog", "--lab")
		p.click("Close")
	}

	p.clickOn("[data-node=" + follower.ID + "]")
	p.waitForText("[role=menu]", "Requires --lab")
	p.waitForText("[role=menu]", "Do this on the node’s machine")
	// The menu must not suggest `leasehold cluster` or scripts/cluster.sh, which did not start these
	// nodes.
	p.waitForNoText("[role=menu]", "cluster")
	p.click("Make leader")
	p.expectStatus(503, "/v1/leases") // the old leader refuses a read that arrives during the transfer
	p.waitForStatus("Leader: " + follower.ID)
}

// Nodes on several machines can run with --lab, but they refuse --lab-control.
func TestUI_WithoutProcessControlGivesAdviceThatWorks(t *testing.T) {
	for _, through := range []string{"a follower", "the leader", "a gateway"} {
		t.Run("through "+through, func(t *testing.T) {
			c := startCluster(t, 3, slices.Concat(steady, []string{"--lab"})...)
			old := c.leader()
			url := c.others(old)[0].url
			switch through {
			case "the leader":
				url = old.url
			case "a gateway":
				url = c.startGateway(old)
			}
			s := newStudent(t, c, url)
			s.expectStatus(502, url)
			s.expectConnectionErrors(url) // the stream of events breaks
			s.waitForStatus("Leader: "+old.ID, "3 of 3 nodes up")
			checkAdvice := func(want string) {
				t.Helper()
				s.waitForText("dialog", want)
				if text := s.texts("dialog")[0]; strings.Contains(text, "--lab-control") {
					t.Errorf("the dialog %q names a flag that the nodes may refuse", text)
				}
				s.click("Close")
			}
			s.startCase("Figure 8")
			checkAdvice("Run it in a local cluster")
			s.startScenario("Split the network")
			checkAdvice("Restart them with --lab-manual")
			s.startScenario("Crash the leader")
			checkAdvice("Stop the leader’s process yourself")

			old.kill()
			checkReplay := func() {
				t.Helper()
				s.waitForStatus("2 of 3 nodes up")
				s.waitForLeader(c)
				s.click("Replay last election")
				s.waitForStatus("Replay")
				s.waitForText(".time", c.leader().ID+" wins")
			}
			checkReplay()
			// A page that is opened after the failover reads the election from the traces.
			if through == "the leader" {
				url = c.leader().url
			}
			s.do(chromedp.Navigate("about:blank"), chromedp.Navigate(url))
			checkReplay()

			// A second crash would leave no majority.
			s.startScenario("Crash the leader")
			checkAdvice("First restart, resume or reconnect the other nodes.")
		})
	}
}
