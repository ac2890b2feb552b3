package browser_test

import (
	"slices"
	"strings"
	"testing"
)

// exposeApp lets later expressions read the state of the web UI from the variable webUI.
func (p *page) exposeApp() {
	p.t.Helper()
	eval[bool](p, "import(document.querySelector('script[type=module]').src).then(({ app }) => Boolean(window.webUI = app))")
}

// waitForCuts waits until the web UI knows exactly the given cuts, each in the form "n1:n3,n4".
func (p *page) waitForCuts(cuts ...string) {
	p.t.Helper()
	p.exposeApp()
	p.waitFor("webUI.cluster.faults.map(({ node, fault }) => `${node}:${fault.peers}`).sort().join(' ') === %s", strings.Join(cuts, " "))
}

func TestEvents_PartitionLastsUntilItsLastCutEnds(t *testing.T) {
	c := startScriptCluster(t, 5, steady...)
	p := open(t, c.node("n3").url)
	p.waitForStatus("5 of 5 nodes up")
	c.run("partition n1,n2")
	p.waitForStatus("n1 and n2 cut off")
	// Reconnect ends the cuts that the web UI knows, so it must have seen the cut of every node.
	p.waitForCuts("n1:n3,n4,n5", "n2:n3,n4,n5", "n3:n1,n2", "n4:n1,n2", "n5:n1,n2")
	p.act(c.node("n1"), "Reconnect")
	p.waitForStatus("3 links cut")
	p.saveThemes("healed-in-part")
	p.showView("Events")
	p.waitForText("#events", "3 links are cut: n2–n3, n2–n4 and n2–n5.")
	p.waitForNoText("#events", "Healed")

	p.expectDown(c.node("n1"))
	c.node("n1").kill()
	c.node("n1").start()
	if status := c.script("status"); !strings.Contains(status, "these links are cut: n2-n3, n2-n4, n2-n5\n") {
		t.Errorf("after n1 was reconnected and restarted, the status is:\n%s", status)
	}
	c.run("heal")
	p.waitForText("#events", "Healed")
}

func TestEvents_ReplacedCutsAreNotHeals(t *testing.T) {
	c := startScriptCluster(t, 5, steady...)
	p := open(t, c.node("n3").url)
	p.waitForStatus("5 of 5 nodes up")
	p.showView("Events")
	c.script("partition", "n1,n2")
	p.waitForText("#events", "n1 and n2 are cut off from n3, n4 and n5.")
	c.script("partition", "n1,n2")
	p.expectDown(c.node("n1"))
	c.node("n1").kill()
	p.waitForText("#events", "is no longer running") // a restart between two polls would not be listed
	c.node("n1").start()
	p.waitForText("#events", "n1 is running again.")
	c.script("isolate", "n2")
	p.waitForCuts("n1:n2", "n2:n1,n3,n4,n5", "n3:n2", "n4:n2", "n5:n2")
	p.waitForText("#events", "cut off from n1, n3, n4 and n5.")

	events := strings.Join(p.texts("#events"), "")
	if strings.Contains(events, "Healed") || strings.Count(events, "n1 and n2 are cut off") != 1 {
		t.Errorf("n2 never had a link to the majority, but the events are:\n%s", events)
	}
}

func TestEvents_PartitionOfIsolatedNodesIsNotAHeal(t *testing.T) {
	c := startScriptCluster(t, 5, steady...)
	p := open(t, c.node("n3").url)
	p.waitForStatus("5 of 5 nodes up")
	p.act(c.node("n1"), "Isolate")
	p.act(c.node("n2"), "Isolate")
	p.waitForStatus("split into 3 groups")
	c.run("partition n1,n2")
	p.waitForStatus("n1 and n2 cut off")
	p.showView("Events")
	p.waitForText("#events", "n1 and n2 are cut off from n3, n4 and n5.")
	p.waitForNoText("#events", "Healed")
}

func TestNodeMenu_ReconnectChangesOnlyTheLinksOfItsNode(t *testing.T) {
	c := startScriptCluster(t, 5, steady...)
	p := open(t, c.node("n3").url)
	p.waitForStatus("5 of 5 nodes up")
	majority := c.nodes[2:]
	for _, n := range majority {
		if err := n.request("POST", "/v1/faults", map[string]any{"fault": "cut", "peers": []string{"n1", "n2"}, "duration_ms": 3_600_000}, nil); err != nil {
			t.Fatal(err)
		}
	}
	p.waitForCuts("n3:n1,n2", "n4:n1,n2", "n5:n1,n2")
	p.act(c.node("n1"), "Reconnect")
	p.waitFor("!webUI.cluster.faults.some(({ fault }) => fault.peers.includes('n1'))")
	for _, n := range majority {
		var list struct {
			Faults []struct {
				Peers     []string
				Remaining int `json:"remaining_ms"`
			}
		}
		if err := n.request("GET", "/v1/faults", nil, &list); err != nil {
			t.Fatal(err)
		}
		if f := list.Faults; len(f) != 1 || !slices.Equal(f[0].Peers, []string{"n2"}) || f[0].Remaining < 3_000_000 {
			t.Errorf("%s has the faults %+v, want a cut to n2 for the rest of the hour", n.ID, f)
		}
	}

	p.act(c.node("n1"), "Cut link to…")
	p.waitForText("dialog", "for 10 min, unless you reconnect n1")
}
