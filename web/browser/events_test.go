package browser_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp/kb"
)

// waitForEvents waits until the Events view shows exactly these kinds of events, newest first.
func (p *page) waitForEvents(kinds ...string) {
	p.t.Helper()
	p.waitFor(textsOf+".join() === %s", "#events .kind", strings.Join(kinds, ","))
}

func TestEvents_FilterAndPause(t *testing.T) {
	c := startCluster(t, 1, steady...)
	grant := map[string]any{"name": "jobs/a", "holder": "alice", "token": c.acquire("jobs/a", "alice")}
	c.call("POST", "/v1/renew", grant, nil)
	c.acquire("db/primary", "bob")
	p := open(t, c.leader().url+"/#events&filter=jobs/")
	p.waitForEvents("Renewed", "Granted")
	p.click("Show renewals")
	p.waitForEvents("Granted")
	p.fill("Filter by", "")
	p.click("Raft")
	p.waitForEvents("New leader")
	p.clickIn(".segments", "Leases")
	p.waitForEvents("Granted", "Granted")
	p.checkAccessibility("the Events view")

	p.tabTo(".tools > .btn")
	p.press(kb.Enter)
	p.waitForText(".foot", "Paused")
	c.call("POST", "/v1/release", grant, nil)
	p.clickIn("nav", "Leases")
	p.waitForLeases("db/primary") // jobs/a is gone, so the UI has received the release event
	p.clickIn("nav", "Events")
	p.waitForEvents("Granted", "Granted")
	p.click("Resume")
	p.waitForEvents("Released", "Granted", "Granted")
}

func TestEvents_EmptyListNamesItsReason(t *testing.T) {
	c := startCluster(t, 1, steady...)
	p := open(t, c.leader().url+"/#events")
	p.waitForEvents("New leader")
	p.click("Pause")
	c.acquire("jobs/a", "alice")
	p.fill("Filter by", "alice")
	p.waitForText(".table-note", "The list is paused")
	p.click("Resume")
	p.waitForEvents("Granted")
	p.click("Raft")
	p.waitForText(".table-note", "The selected filters hide 1 event.")
	p.fill("Filter by", "bob")
	p.waitForText(".table-note", "has searched the latest 2 events")
}

func TestEvents_ButtonOfALeaseOverridesAnEarlierPause(t *testing.T) {
	c := startCluster(t, 1, steady...)
	p := open(t, c.leader().url+"/#events")
	p.waitForEvents("New leader")
	p.click("Raft")
	p.click("Pause")
	c.acquire("jobs/a", "alice")
	p.showView("Leases")
	p.selectLease("jobs/a")
	p.click("Show all events")
	p.waitForEvents("Granted")
}

func TestEvents_ButtonOfALeaseShowsOnlyThatLease(t *testing.T) {
	c := startCluster(t, 1, steady...)
	c.acquire("jobs/ab", "alice")
	c.acquire("Jobs/A", "alice")
	c.acquire("db", "jobs/a")
	token := c.acquire("jobs/a", "alice")
	p := open(t, c.leader().url+"/#leases")
	p.selectLease("jobs/a")
	p.click("Show all events")
	p.waitFor(textsOf+".join() === %s", "#events .index", fmt.Sprint(token))
}

func TestEvents_StreamResumesOnAnotherNode(t *testing.T) {
	c := startCluster(t, 3)
	p := open(t, c.leader().url+"/#events&filter=acquired")
	p.expectDown(c.nodes...)
	var tokens []string
	acquire := func() {
		token := c.acquire(fmt.Sprint("jobs/", len(tokens)), "alice")
		tokens = append([]string{fmt.Sprint(token)}, tokens...)
		p.waitFor(textsOf+".join() === %s", "#events .index", strings.Join(tokens, ","))
	}
	acquire()

	killed := c.leader()
	killed.kill()
	acquire()
	killed.start()
	c.waitUntilReady()

	paused := c.leader()
	paused.pause()
	acquire()
	p.fill("Filter by", paused.ID)
	p.click("Faults")
	p.waitForText("#events", "stopped responding")
}

// The successor needs only one of the two other votes, so it may win before or after the old leader steps
// down. The test therefore finds the rows by their text, not by their position.
func TestEvents_ReplayElection(t *testing.T) {
	c := startCluster(t, 3, append([]string{"--lab"}, steady...)...)
	old := c.leader()
	successor := c.others(old)[0]
	p := open(t, old.url+"/#events")
	p.waitForText("#events", "New leader")
	c.call("POST", "/v1/transfer", map[string]string{"to": successor.ID}, nil)
	p.waitForText("#events", old.ID+" is no longer the leader")

	const row = "[...document.querySelectorAll('#events [aria-rowindex]')].find((e) => e.textContent.includes(%s))"
	p.clickElement("Replay election", format(row+"?.querySelector('button')", successor.ID+" won term"))
	p.waitFor("location.hash === '#cluster'")
	p.waitForStatus("Replay")
	p.waitForText(".time", successor.ID+" wins")
}

func TestEvents_DateAnEarlierCrashBeforeTheElectionThatItCaused(t *testing.T) {
	c := startScriptCluster(t, 3, steady...)
	old := c.leader()
	c.acquire("jobs/nightly", "alice")
	old.kill()
	successor := c.leader()
	c.acquire("db/primary", "bob")
	p := open(t, successor.url+"/#events")
	p.expectDown(old)
	p.waitForText("#events", old.ID+", the leader, is no longer running")
	p.waitFor(textsOf+".join().includes('Granted,New leader,Down,Granted')", "#events .kind")
}
