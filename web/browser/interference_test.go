package browser_test

import (
	"net/http"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	cdppage "github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
)

// toFront shows the tab. A tab in the background draws no frames.
func (p *page) toFront() {
	p.t.Helper()
	if _, err := chromedp.Call(p.ctx, cdppage.BringToFront, cdp.Empty{}); err != nil {
		p.t.Fatal(err)
	}
}

// waitForFailure waits until the scenario has ended with a dialog that gives the reason and offers nothing else.
func (p *page) waitForFailure(reason string) {
	p.t.Helper()
	p.waitForText("dialog h2", "could not finish")
	p.waitForText("dialog", reason)
	p.waitFor("!document.querySelector('.guide, dialog .main')")
	p.click("Close")
}

func TestScriptedScenario_EndsWhenItLosesManualMode(t *testing.T) {
	const reason = "The scenario needs manual mode, but n"
	c := newScriptCluster(t, 3, steady...)
	c.run("start 3 --manual")
	s := newStudent(t, c, c.nodes[0].url)
	s.startScenario("Split the network")
	s.begin()
	s.predict("interference", "The outcome is unknown")

	other := newStudent(t, c, c.nodes[1].url)
	other.click("Restore the cluster…")
	other.waitForText("dialog", "a scenario that needs manual mode, the switch ends that scenario")
	other.submitDialog("Switch to automatic mode", nil)
	s.waitForFailure(reason)
	other.waitFor("!document.querySelector('dialog')")
	other.navigate("about:blank")

	// The scenario also ends at its first question, before it has run any command.
	s.startScenario("Split the network")
	s.submitDialog("Switch to manual mode", nil)
	s.begin()
	c.run("restart --no-manual")
	s.waitForFailure(reason)
}

// While a switch restarts the nodes, nothing shows which mode they will have.
func TestScriptedScenario_AdvisesNoSwitchWhileNoNodeResponds(t *testing.T) {
	c := newScriptCluster(t, 3, steady...)
	c.run("start 3 --manual")
	s := newStudent(t, c, c.nodes[0].url)
	s.startScenario("Split the network")
	s.begin()
	c.run("stop")
	s.waitForStatus("No node responds")
	s.clickIn(".options", "The outcome is unknown")
	s.waitForText("dialog", "did not respond")
	s.waitForNoText("dialog", "manual")
}

func TestCrashScenario_NeedsAutomaticModeUntilItHasRecordedTheElection(t *testing.T) {
	c := startScriptCluster(t, 3, steady...)
	s := newStudent(t, c, c.nodes[0].url)
	s.waitForStatus("Leader: ", "3 of 3 nodes up")
	s.startScenario("Crash the leader")
	s.reachStep(1)
	c.run("restart --manual")
	s.waitForFailure("The scenario needs automatic mode, but n")

	// The header also counts a node that only its peers have seen, which is not enough for the scenario.
	s.exposeApp()
	s.waitFor("webUI.cluster.groups.length === 1 && webUI.cluster.nodes.every(({ presence, manual }) => presence === 'up' && manual)")
	s.startScenario("Crash the leader")
	s.submitDialog("Switch to automatic mode", nil)
	s.reachStep(1)
	s.clickOn(".guide .main")
	s.waitForText(".guide h2", "has crashed")
	c.run("restart --manual")
	s.waitForText("header .mode", "Manual")
	for step := 2; step < 5; step++ {
		s.reachStep(step)
		s.click("Next")
	}
	s.reachStep(5)
}

func TestFreezeScenario_EndsWhenAnotherTabStopsItsClients(t *testing.T) {
	c := startCluster(t, 3, steady...)
	gateway := c.startGateway(c.leader())
	p := open(t, gateway+"/#fencing")
	other := openTab(p.ctx, t, gateway+"/#fencing")
	p.expectConnectionErrors(gateway) // the gateway ends before the tabs are closed
	other.expectConnectionErrors(gateway)
	p.expectStatus(http.StatusPreconditionFailed, "/v1/registers/"+demoLease)
	other.waitForStatus("Leader")
	// The clients of a scenario run for only eleven seconds, so the other tab does not wait for the mouse.
	addClient := func() {
		eval[bool](other, findControl+".click(), true", "main", "Add client")
	}
	other.waitForText("main button", "Add client")

	p.toFront()
	p.click("Freeze a client")
	waitForDemoLease(c, "alice", 1)
	addClient()
	p.waitForFailure("Another tab of this browser has started a client")

	// Once a run has been recorded, it needs no clients.
	other.toFront()
	other.click("Stop clients")
	waitForDemoLease(c, "", 0)
	other.waitForNoText("main button", "Stop clients")
	p.toFront()
	p.click("Freeze a client")
	waitForDemoLease(c, "alice", 1)
	waitForDemoLease(c, "", 0)
	addClient()
	waitForDemoLease(c, "alice", 0)
	for step := 1; step < 4; step++ {
		p.reachStep(step)
		p.click("Next")
	}
	p.waitForText(".guide .main", "Repeat without tokens")
}

func TestFreezeScenario_EndsWhenTheClusterIsRecreated(t *testing.T) {
	c := startScriptCluster(t, 3, steady...)
	s := newStudent(t, c, c.nodes[0].url+"/#fencing")
	s.expectStatus(http.StatusPreconditionFailed, "/v1/registers/"+demoLease)
	s.expectStatus(http.StatusGone, "/v1/") // a client may reach the new cluster before it is discarded
	s.waitForStatus("Leader")
	s.click("Freeze a client")
	s.reachStep(1)
	c.run("stop", "wipe", "start 3")
	s.waitForFailure("The cluster has been recreated")
}
