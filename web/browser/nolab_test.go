package browser_test

import "testing"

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
	p.waitForText("[role=menu]", "Requires --lab-control")
	// The menu must not suggest `leasehold cluster` or scripts/cluster.sh, which did not start these
	// nodes.
	p.waitForNoText("[role=menu]", "cluster")
	p.click("Make leader")
	p.expectStatus(503, "/v1/leases") // the old leader refuses a read that arrives during the transfer
	p.waitForStatus("Leader: " + follower.ID)
}
