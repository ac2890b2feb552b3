package browser_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/debugger"
	"github.com/chromedp/chromedp"
)

// inBothModes runs a test with and without --lab. With --lab, the UI takes the Raft roles of the nodes
// from /v1/trace, and otherwise from /v1/status.
func inBothModes(t *testing.T, test func(t *testing.T, flags []string)) {
	for _, lab := range []bool{true, false} {
		t.Run(fmt.Sprint("lab=", lab), func(t *testing.T) { test(t, append([]string{fmt.Sprint("--lab=", lab)}, steady...)) })
	}
}

// checkLeases checks that the UI can write, and that it follows the writes of other clients. The
// prefix must be new to the cluster.
func checkLeases(p *page, c *cluster, prefix string) {
	p.t.Helper()
	p.showView("Leases")
	// The other client writes first, because it retries until a new leader serves requests. The UI does not.
	c.acquire(prefix+"theirs", "bob")
	acquireInUI(p, prefix+"mine")
	p.waitFor("!document.querySelector('dialog')") // the dialog would stay open after an error
	for _, view := range []string{"Leases", "Events", "Cluster"} {
		p.showView(view)
		p.waitForText("main", prefix+"mine")
		p.waitForText("main", prefix+"theirs")
	}
}

// acquireInUI submits the Acquire dialog of the Leases view.
func acquireInUI(p *page, name string) {
	p.t.Helper()
	p.click("Acquire")
	p.submitDialog("Acquire", fields{"Lease name": name, "Holder": "alice", "Time to live": "600"})
}

func TestUI_SurvivesTheNodeThatServedIt(t *testing.T) {
	inBothModes(t, func(t *testing.T, flags []string) {
		c := startScriptCluster(t, 3, flags...)
		home := c.leader()
		p := open(t, home.url)
		p.waitForStatus("Leader: "+home.ID, "3 of 3 nodes up")

		p.expectDown(home)
		home.kill()
		p.waitForStatus("2 of 3 nodes up")
		p.waitForLeader(c)
		checkLeases(p, c, "after-")

		home.start()
		p.waitForStatus("3 of 3 nodes up")
	})
}

// A frozen process keeps its connections open, so the browser reports no error.
func TestUI_FollowsTheSuccessorOfAFrozenLeader(t *testing.T) {
	c := startCluster(t, 3, append(steady, "--lab")...)
	frozen := c.leader()
	p := open(t, frozen.url)
	p.waitForStatus("Leader: "+frozen.ID, "3 of 3 nodes up")

	frozen.pause()
	successor := c.leader()
	p.waitForStatus("Leader: "+successor.ID, "2 of 3 nodes up")
	checkLeases(p, c, "after-")

	frozen.resume()
	p.waitForStatus("3 of 3 nodes up", "Leader: "+successor.ID)
}

func TestUI_ReportsTheLossOfTheQuorum(t *testing.T) {
	c := startCluster(t, 5, steady...)
	leader := c.leader()
	followers := c.others(leader)
	p := open(t, leader.url)
	p.waitForStatus("5 of 5 nodes up")

	p.expectDown(c.nodes...)
	followers[0].kill()
	followers[1].kill()
	p.waitForStatus("3 of 5 nodes up", "Leader: "+leader.ID)
	p.waitForNode(followers[0], "Unreachable") // only process control can confirm a crash
	p.clickOn(".node[data-node=" + followers[0].ID + "]")
	p.waitForText(".menu", "Do this on the node’s machine")
	p.clickOn(".backdrop")
	followers[2].kill()
	p.waitForStatus("2 of 5 nodes up", "No quorum")
	p.waitFor("document.title.startsWith('No quorum')")

	followers[0].start()
	p.waitForStatus("3 of 5 nodes up")
	p.waitForLeader(c)
	checkLeases(p, c, "after-")

	for _, n := range c.others(followers[1], followers[2]) {
		n.kill()
	}
	p.waitForStatus("No node responds")
}

func TestUI_ShowsAClusterThatIsForming(t *testing.T) {
	inBothModes(t, func(t *testing.T, flags []string) {
		c := newCluster(t, 3, flags...)
		first := c.node("n3")
		first.start()
		p := open(t, first.url)
		p.expectDown(c.others(first)...)
		p.waitForStatus("The cluster is forming")
		p.waitForText(".notices", "n3 is not ready")

		for _, n := range c.others(first) {
			n.start()
		}
		p.waitForStatus("3 of 3 nodes up")
		p.waitForLeader(c)
		p.waitFor("!document.querySelector('.notices')")
		checkLeases(p, c, "after-")
	})
}

// The members refuse requests from the origin of a removed node, so its web UI cannot reach any of
// them.
func TestUI_LinksToAMemberAfterItsNodeIsRemoved(t *testing.T) {
	c := startCluster(t, 3, steady...)
	leader := c.leader()
	removed := c.others(leader)[0]
	p := open(t, removed.url)
	p.waitForStatus("3 of 3 nodes up")

	p.expectDown(c.nodes...)
	p.expectRefusedOrigin(removed.url)
	run(t, "members", "remove", "--server", leader.Address, removed.ID)
	p.waitForText(".notices", "may no longer be a member")
	p.clickOn(".notices a")
	p.waitForStatus("2 of 2 nodes up", "Leader: "+leader.ID)
}

func TestUI_ForgetsAWipedCluster(t *testing.T) {
	inBothModes(t, func(t *testing.T, flags []string) {
		c := startCluster(t, 3, flags...)
		p := open(t, c.node("n2").url)
		p.waitForStatus("3 of 3 nodes up", "Leader: ")
		checkLeases(p, c, "old-")

		p.expectDown(c.nodes...)
		for _, n := range c.nodes {
			n.kill()
			if err := os.RemoveAll(n.Data); err != nil {
				t.Fatal(err)
			}
		}
		p.waitForStatus("No node responds")
		c.node("n1").start()
		p.waitForStatus("The cluster is forming")
		c.node("n2").start()
		c.node("n3").start()
		p.waitForStatus("3 of 3 nodes up")
		p.waitForLeader(c)
		checkLeases(p, c, "new-")
		checkForgotten(p, "old-")
	})
}

// An idle cluster whose data is deleted reaches the same term and indexes again, so these numbers do not
// tell the UI that the log is new.
func TestUI_ReadsTheLogAgainAfterAWipe(t *testing.T) {
	// The row of n1 shows the term and the kind of each entry: the configuration, the leader's no-op, and
	// the "lead" entry with which a leader takes over the lease timers.
	const row = "n1 1 config 2 no-op 2 lead"
	c := startCluster(t, 1, steady...)
	n := c.leader()
	p := open(t, n.url)
	p.waitForText("main", row)

	p.expectDown(n)
	n.kill()
	p.waitForStatus("No node responds")
	if err := os.RemoveAll(n.Data); err != nil {
		t.Fatal(err)
	}
	// The UI is suspended until the election is over, so that it sees no intermediate state.
	p.whileSuspended(c.start)
	p.waitForStatus("Leader: n1")
	p.waitForText("main", row)
}

// whileSuspended stops the page's JavaScript while f runs.
func (p *page) whileSuspended(f func()) {
	p.t.Helper()
	_, enableErr := chromedp.Call(p.ctx, debugger.Enable, debugger.EnableParams{})
	_, pauseErr := chromedp.Call(p.ctx, debugger.Pause, cdp.Empty{})
	f()
	_, disableErr := chromedp.Call(p.ctx, debugger.Disable, cdp.Empty{})
	if err := errors.Join(enableErr, pauseErr, disableErr); err != nil {
		p.t.Fatal(err)
	}
}

// A restored cluster keeps its ID, but its leases have ended and it has only one member.
func TestUI_ForgetsTheClusterBeforeARestore(t *testing.T) {
	c := startCluster(t, 3, append(steady, "--lab")...)
	home := c.node("n1")
	p := open(t, home.url)
	p.waitForStatus("3 of 3 nodes up", "Leader: ")
	checkLeases(p, c, "old-")
	backup, restored := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "restored")
	run(t, "snapshot", "save", "--server", home.Address, backup)

	p.expectDown(c.nodes...)
	for _, n := range c.nodes {
		n.kill()
	}
	p.waitForStatus("No node responds")
	run(t, "snapshot", "restore", "--id", home.ID, "--address", home.Address, "--data", restored, backup)
	home.Args = []string{"serve", "--id", home.ID, "--address", home.Address, "--data", restored, "--lab"}
	home.start()
	p.waitForStatus("1 of 1 node up", "Leader: n1")
	checkLeases(p, c, "new-")
	checkForgotten(p, "old-")
}

// checkForgotten checks that no view mentions a lease with the prefix.
func checkForgotten(p *page, prefix string) {
	p.t.Helper()
	for _, view := range []string{"Cluster", "Events", "Leases"} {
		p.showView(view)
		p.waitForNoText("main", prefix)
	}
}

func TestUI_ClaimsNothingAboutLeasesUntilARestartedNodeLearnsTheCommitIndex(t *testing.T) {
	for name, threshold := range map[string]string{"without a snapshot": "1000", "with an older snapshot": "3"} {
		t.Run(name, func(t *testing.T) {
			c := startCluster(t, 3, append([]string{"--snapshot-threshold", threshold, "--snapshot-interval", "100ms"}, steady...)...)
			n := c.nodes[0]
			if threshold == "3" {
				first := c.acquire("a", "bob")
				c.acquire("b", "bob")
				c.acquire("c", "bob")
				n.waitUntil("has a snapshot with a lease", func(s status) bool { return s.SnapshotIndex >= first })
			}
			n.waitUntilApplied(c.acquire("job", "alice"))
			for _, each := range c.nodes {
				each.kill()
			}
			n.start()

			p := open(t, n.url)
			p.expectDown(c.others(n)...)
			p.expectStatus(410, "/v1/events") // the new leader may have restarted from a later snapshot
			p.waitForText(".list", "until a leader tells it which entries are committed")
			p.showView("Leases")
			p.waitForText(".table-note", "No lease is known yet")
			p.waitForNoText(".stats", "0 held")
			eval[string](p, `location.hash = 'fencing&lease=job'`)
			p.waitForText(".truth", "Not known yet")
			p.checkAccessibility("the Fencing view")
			match(t, "Not known yet", p.texts(".truth")[0]) // a read would have returned by now

			c.nodes[1].start()
			p.waitForText(".truth", "alice")
		})
	}
}
