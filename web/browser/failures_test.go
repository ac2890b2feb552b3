package browser_test

import "testing"

func TestUI_SurvivesTheNodeThatServedIt(t *testing.T) {
	c := startScriptCluster(t, 3)
	home := c.leader()
	p := open(t, home.url)
	p.waitForStatus("Leader: ", "3 of 3 nodes up")

	p.expectDown(home)
	home.kill()
	p.waitForStatus("2 of 3 nodes up", "Leader: "+c.leader().id)

	home.start()
	p.waitForStatus("3 of 3 nodes up")
}
