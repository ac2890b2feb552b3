package browser_test

import "testing"

// The console check proves that the UI requests neither /v1/trace nor /v1/control, which respond with 404.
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
	p.waitForNoText("[role=menu]", "cluster") // no cluster command has started these nodes
	p.click("Make leader")
	p.expectStatus(503, "/v1/leases") // the old leader refuses a read that arrives during the transfer
	p.waitForStatus("Leader: " + follower.ID)
}
