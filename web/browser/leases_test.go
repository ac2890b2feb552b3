package browser_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	cdppage "github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

const leaseRows = "#leases [aria-selected]"

func (p *page) selectLease(name string) {
	p.t.Helper()
	p.clickOn(fmt.Sprintf("[id=%q]", "lease:"+name))
	p.waitForText(".details h2", name)
}

// waitForLeases waits until the table shows exactly these names, in this order.
func (p *page) waitForLeases(names ...string) {
	p.t.Helper()
	p.waitFor(`[...document.querySelectorAll('#leases .name')].map((e) => e.textContent).join() === %s`, strings.Join(names, ","))
}

type leaseState struct {
	State, Holder, Value string
	Token                uint64
	Renewals, Waiters    int
	LockDelayMillis      int `json:"lock_delay_ms"`
	Last                 struct{ How, Reason string }
	Queue                []struct {
		Holder string
		Slots  int
	}
}

func (c *cluster) readLease(name string) (l leaseState) {
	c.t.Helper()
	c.call("GET", "/v1/leases/"+name, nil, &l)
	return l
}

func TestLeases_AcquireRenewRelease(t *testing.T) {
	c := startCluster(t, 3, steady...)
	p := open(t, c.others(c.leader())[0].url+"/#leases")
	p.waitForLeader(c)
	p.waitForText(".table-note", "No lease is held")

	p.expectStatus(400, "/v1/acquire")
	p.click("Acquire")
	p.submitDialog("Acquire", fields{"Lease name": "no spaces"})
	p.waitForText("dialog [role=alert]", "name")
	p.checkAccessibility("the Acquire dialog")
	p.waitForNoText("dialog", "Lock delay")
	p.saveThemes("acquire")
	p.click("More options")
	p.submitDialog("Acquire", fields{"Lease name": "jobs/a+b", "Holder": "zoe", "Time to live": "600", "Lock delay": "2", "Value": "10.0.0.7"})
	p.waitForText(leaseRows, "of 600 s")
	p.waitForText(".details", "10.0.0.7")
	got := c.readLease("jobs/a+b")
	if got.Holder != "zoe" || got.Value != "10.0.0.7" || got.LockDelayMillis != 2000 {
		t.Fatalf("the cluster has %+v, want the grant to zoe with its value and its lock delay", got)
	}
	p.waitForText(".details .token", fmt.Sprint(got.Token))

	p.clickIn(".details", "Renew")
	p.waitForText(".activity", "zoe renewed")
	p.clickIn(".details", "Release")
	p.waitForText(".details", "Nobody holds this lease")
	if got := c.readLease("jobs/a+b"); got.Last.How != "released" {
		t.Errorf("the cluster has %+v, want a released lease", got)
	}
}

func TestLeases_TabOwnsExactlyItsGrantsAfterAReload(t *testing.T) {
	c := startCluster(t, 1, steady...)
	url := c.leader().url + "/#leases"
	acquire := func(p *page, name string) {
		t.Helper()
		p.waitForLeader(c)
		p.clickIn(".tools", "Acquire")
		p.submitDialog("Acquire", fields{"Lease name": name, "Holder": "alice", "Time to live": "600"})
		p.waitForText(".details h2", name)
		p.waitForText(".details .actions", "Release")
	}
	checkForeign := func(p *page, name string) {
		t.Helper()
		p.selectLease(name)
		p.waitForText(".details .actions", "Revoke")
		if actions := p.texts(".details .actions .btn"); slices.Contains(actions, "Renew") || slices.Contains(actions, "Release") {
			t.Errorf("the actions on %s, which another tab has acquired, are %q", name, actions)
		}
	}
	p := open(t, url)
	acquire(p, "jobs/a")
	p.do(chromedp.Reload())
	p.selectLease("jobs/a")
	p.clickIn(".details", "Renew")
	p.waitForText(".activity", "alice renewed")
	p.clickIn(".details", "Release")
	p.waitForText(".details", "Nobody holds this lease")

	// A duplicated tab starts with a copy of the session storage.
	duplicate := open(t, url)
	eval[bool](duplicate, "Object.assign(sessionStorage, %s), true", eval[map[string]string](p, "({ ...sessionStorage })"))
	duplicate.do(chromedp.Reload())
	// The node would refuse these acquires of jobs/a as retries if they reused an earlier request ID.
	acquire(p, "jobs/a")
	checkForeign(duplicate, "jobs/a")
	p.clickIn(".details", "Release")
	duplicate.waitForText(".details", "Nobody holds this lease")
	acquire(duplicate, "jobs/a")
	p.do(chromedp.Reload())
	checkForeign(p, "jobs/a")
}

func TestLeases_RefusedDurationIsExplainedInSeconds(t *testing.T) {
	c := startCluster(t, 1, append([]string{"--min-ttl", "1500ms", "--max-ttl", "1h"}, steady...)...)
	p := open(t, c.leader().url+"/#leases")
	p.expectStatus(400, "/v1/acquire")
	p.waitForLeader(c)
	for _, ttl := range []string{"0.001", "3601", "1e30"} {
		p.click("Acquire")
		p.submitDialog("Acquire", fields{"Time to live": ttl})
		p.waitForText("dialog [role=alert]", "The TTL must be from 1.5 to 3600 seconds.")
		p.click("Cancel")
		p.waitFor("!document.querySelector('dialog')")
	}

	// The browser checks the other durations. Less than a millisecond must not be sent as no duration.
	p.click("Acquire")
	p.click("More options")
	for _, field := range []struct{ label, value string }{
		{"Lock delay", "61"}, {"Lock delay", "0.0001"}, {"If it is held", "601"}, {"If it is held", "0.0001"},
	} {
		p.fill(field.label, field.value)
		if eval[bool](p, "document.activeElement.validity.valid") {
			t.Errorf("the field %q accepts %s seconds", field.label, field.value)
		}
	}
}

func TestFirstLease_ErrorEndsWithTheNextAttempt(t *testing.T) {
	c := startCluster(t, 1, steady...)
	p := open(t, c.leader().url)
	p.expectStatus(400, "/v1/acquire")
	p.waitForLeader(c)
	p.fill("Time to live", "0.001")
	p.click("Acquire lease")
	p.waitForText(".toast.bad", "The TTL must be from")
	p.fill("Time to live", "600")
	p.click("Acquire lease")
	p.waitForText(".lease.on", "jobs/nightly")
	if shown := p.texts(".toast.bad"); len(shown) > 0 {
		t.Errorf("after the lease was acquired, the UI still shows %q", shown)
	}
}

func TestLeases_ValuesAreLabeledOnAPhone(t *testing.T) {
	c := startCluster(t, 1, steady...)
	token := c.acquire("jobs/nightly", "alice")
	c.acquire("tenants/example-corporation/db/primary", "worker-17.eu-west.example.com")
	p := open(t, c.leader().url+"/#leases")
	p.waitForText(leaseRows, "of 600 s")
	p.resize(390, 720)
	p.saveThemes("leases-phone")
	for _, want := range []string{"Holder alice", fmt.Sprint("Token ", token), "Expires in ", "Queue –"} {
		p.waitForText(`[id="lease:jobs/nightly"] [role=gridcell]`, want)
	}
	for _, width := range []int64{320, 390} {
		p.resize(width, 720)
		p.checkWidth("the leases on a phone")
		p.waitFor(`[...document.querySelectorAll('.table-row')].every((e) => e.scrollWidth <= e.clientWidth && e.scrollHeight <= e.clientHeight)`)
	}
	p.selectLease("jobs/nightly")
	p.checkAccessibility("a selected lease on a phone")
}

func TestLeases_QueueSurvivesANewLeaderAndARevoke(t *testing.T) {
	c := startCluster(t, 3, steady...)
	c.acquire("db/primary", "alice")
	p := open(t, c.leader().url+"/#leases")
	p.selectLease("db/primary")
	if actions := p.texts(".details .actions .btn"); slices.Contains(actions, "Release") {
		t.Errorf("the actions on another client's lease are %q", actions)
	}
	for _, holder := range []string{"bob", "carol"} {
		p.click("Join the queue")
		p.submitDialog("Acquire", fields{"Holder": holder, "Time to live": "600", "If it is held": "600"})
		p.waitForText(".waiters li", holder)
	}
	p.waitForText(leaseRows, "2 waiting")
	p.waitForText(".details", "passes to bob")
	p.checkAccessibility("a lease with a queue")

	old := c.leader()
	p.expectStatus(503, "/v1/acquire")
	p.expectDown(old) // it may close the connections of its waiters
	c.call("POST", "/v1/transfer", struct{}{}, nil)
	p.waitForLeader(c)
	p.clickIn(".waiters li:first-child", "Leave")
	p.waitForText(".activity", "bob left the queue")

	p.click("Revoke")
	p.submitDialog("Revoke", fields{"Reason": "alice hangs"})
	p.waitForText(".details .actions", "Release")
	p.waitForText(".activity", "Revoked: alice hangs")
	if got := c.readLease("db/primary"); got.Holder != "carol" || got.Waiters != 0 || got.Last.Reason != "alice hangs" {
		t.Errorf("the cluster has %+v, want a grant to carol after the revoke", got)
	}
}

func TestLeases_SlotsShowTheirHoldersAndTheirQueue(t *testing.T) {
	c := startCluster(t, 3, steady...)
	leader := c.leader()
	var requests sync.WaitGroup
	t.Cleanup(requests.Wait)
	// enqueue sends an acquire that may wait, and waits until it is in the log. slots is the number of
	// holders that may share the lease, whose slots are named db~1, db~2, and so on. If slots is 0, the
	// acquire is exclusive. The UI calls a waiter a writer if slots is 0, and a reader if it is 1024.
	enqueue := func(holder string, slots int) {
		body := map[string]any{"name": "db", "holder": holder, "ttl_ms": 600_000, "wait_ms": 600_000}
		if slots > 0 {
			body["slots"] = slots
		}
		requests.Go(func() { _ = leader.requestContext(t.Context(), "POST", "/v1/acquire", body, nil) }) // the last waiter is never served
		eventually(t, func() error {
			if !slices.ContainsFunc(leader.raftLog(), func(e logEntry) bool { return e.Holder == holder }) {
				return fmt.Errorf("the log lacks the request of %s", holder)
			}
			return nil
		})
	}
	release := func(name string) {
		l := c.readLease(name)
		c.call("POST", "/v1/release", map[string]any{"name": name, "holder": l.Holder, "token": l.Token}, nil)
	}
	enqueue("alice", 1024)
	enqueue("bob", 1024)
	enqueue("carol", 0)
	p := open(t, leader.url+"/#leases")
	p.resize(1366, 768)
	// compare waits until the cluster has these slots and waiters, and the page shows the cluster's data.
	compare := func(state string, waiters int, slots ...string) {
		t.Helper()
		p.waitForLeases(append([]string{"db"}, slots...)...)
		eventually(t, func() error {
			var want []string
			for _, name := range slots {
				slot := c.readLease(name)
				want = append(want, fmt.Sprintf("%s %s token %d", name[len("db"):], slot.Holder, slot.Token))
			}
			queue := c.readLease("db").Queue
			for i, w := range queue {
				want = append(want, fmt.Sprintf("%d %s %s", i+1, w.Holder, map[int]string{0: "writer", 2: "1 of 2 slots", 1024: "reader"}[w.Slots]))
			}
			if got := p.texts(":is(.slots, .waiters) li"); len(queue) != waiters || !slices.EqualFunc(got, want, strings.HasPrefix) {
				return fmt.Errorf("%s: the details list %q, and the cluster has %q; want %d waiters", state, got, want, waiters)
			}
			return nil
		})
		p.waitForText(`[id="lease:db"]`, fmt.Sprint(waiters, " waiting"))
		p.waitForText(".stat", fmt.Sprint(waiters, " clients waiting"))
		p.saveThemes(state)
	}

	p.waitForText(`[id="lease:db"]`, "Shared – 2 slots in use 1 waiting") // before anything is selected
	p.selectLease("db~2")
	enqueue("dave", 1024)
	enqueue("erin", 2)
	enqueue("frank", 0)
	compare("slots-slot", 4, "db~1", "db~2")
	p.checkAccessibility("a slot")
	p.clickIn(".slots h3", "db")
	p.waitForText(".details .head", "Shared")
	release("db~1")
	compare("slots-shared", 4, "db~2")
	release("db~2")
	enqueue("grace", 1024)
	compare("slots-writer", 4)
	p.waitForText(".details dd", "carol")
	release("db")
	compare("slots-admitted", 2, "db~1", "db~2")
}

func TestLeases_AcquireSlots(t *testing.T) {
	c := startCluster(t, 1, steady...)
	p := open(t, c.leader().url+"/#leases")
	p.resize(1366, 768)
	p.waitForLeader(c)
	p.click("Acquire")
	p.click("More options")
	p.submitDialog("Acquire", fields{"Lease name": "db", "Holder": "alice", "Time to live": "600", "Slots": "1"})
	p.waitForText(".details h2", "db~1")

	p.expectStatus(409, "/v1/acquire")
	p.click("Acquire")
	p.click("More options")
	p.submitDialog("Acquire", fields{"Lease name": "db", "Holder": "bob", "Time to live": "600", "Slots": "1"})
	p.waitForText("dialog [role=alert]", "all slots are in use")
	p.checkAccessibility("the Acquire dialog with slots")
	p.saveThemes("acquire-slots")
	p.clickIn("input", "Shared")
	p.submitDialog("Acquire", nil)
	p.waitForText("dialog [role=alert]", "not both")
	p.submitDialog("Acquire", fields{"Slots": ""})
	p.waitForText(".details h2", "db~2")
	if got := c.readLease("db~2"); got.Holder != "bob" {
		t.Errorf("the cluster has %+v, want a grant to bob", got)
	}
	p.clickIn(".details", "Release")
	p.waitForLeases("db", "db~1")
}

func TestLeases_DoubleClickOnReleaseSparesTheNextGrant(t *testing.T) {
	c := startCluster(t, 1, steady...)
	p := open(t, c.leader().url+"/#leases")
	p.waitForLeader(c)
	p.click("Acquire")
	p.submitDialog("Acquire", fields{"Lease name": "db/primary", "Holder": "alice", "Time to live": "600"})
	p.click("Join the queue")
	p.submitDialog("Acquire", fields{"Holder": "bob", "Time to live": "600", "If it is held": "600"})
	p.waitForText(".waiters li", "bob")

	p.clickIn(".details", "Release")
	p.waitForText(".details dd", "bob")
	p.waitFor(`[...document.querySelectorAll('.actions .btn')].find((e) => e.textContent === 'Release').dispatchEvent(new MouseEvent('click', {detail: 2}))`)
	p.clickIn(".details", "Renew")
	p.waitForText(".activity", "bob renewed")
	if got := c.readLease("db/primary"); got.Holder != "bob" {
		t.Errorf("the cluster has %+v, want the grant to bob", got)
	}
}

func TestLeases_RevokeSparesTheSameTokenInARecreatedCluster(t *testing.T) {
	c := startCluster(t, 1, steady...)
	only := c.leader()
	token := c.acquire("db/primary", "alice")
	p := open(t, only.url+"/#leases")
	p.selectLease("db/primary")
	p.click("Revoke")

	p.expectDown(only)
	only.kill()
	if err := os.RemoveAll(only.Data); err != nil {
		t.Fatal(err)
	}
	only.start()
	if again := c.acquire("db/primary", "bob"); again != token {
		t.Fatalf("the new cluster issued token %d, but the test needs token %d again", again, token)
	}
	p.waitForText(leaseRows, "bob")
	p.submitDialog("Revoke", fields{"Reason": "alice hangs"})
	p.waitForText("dialog [role=alert]", "nothing was revoked")
	if got := c.readLease("db/primary"); got.Holder != "bob" {
		t.Errorf("the cluster has %+v, want the grant to bob", got)
	}
}

func TestLeases_FilterSortAndKeyboard(t *testing.T) {
	c := startCluster(t, 1, steady...)
	for _, name := range []string{"jobs/b", "jobs/a", "db/primary"} {
		c.acquire(name, "alice")
	}
	for i := range 60 {
		c.acquire(fmt.Sprintf("shards/%02d", i), "bob")
	}
	p := open(t, c.leader().url+"/#leases&prefix=jobs/")
	p.waitForLeases("jobs/a", "jobs/b")
	p.click("Token")
	p.waitForLeases("jobs/b", "jobs/a")
	p.click("With a queue")
	p.waitForText(".table-note", "No lease is in this state")
	p.click("Matching leases")
	p.click("Clear filter")
	p.clickIn(".prefixes", "db/")
	p.waitForLeases("db/primary")
	p.waitFor("location.hash === '#leases&prefix=db/'")
	p.fill("Filter by name prefix", "a b")
	p.waitForText(".table-note", "No name can start like that")
	p.fill("Filter by name prefix", "shards/")
	p.waitForText(".foot", "of 60")
	if drawn := len(p.texts(leaseRows)); drawn >= 40 {
		t.Errorf("%d rows are drawn, want only those in view", drawn)
	}

	p.tabTo("#leases")
	p.press(kb.End, kb.ArrowUp)
	p.waitForText("#leases [aria-selected=true]", "58")
	p.waitForText(".foot", "–60 of 60")
	p.press(kb.Enter)
	p.tabTo(".details .danger")
	p.press(kb.Enter)
	p.waitFor("document.activeElement.name === 'reason'")
	p.press("by keyboard", kb.Enter)
	p.waitForText(".foot", "of 59")
	if got := c.readLease("shards/58"); got.Last.Reason != "by keyboard" {
		t.Errorf("the cluster has %+v, want a revoked lease", got)
	}
	p.waitFor("!document.querySelector('dialog')")
	p.press(kb.Escape)
	p.waitFor("document.activeElement.id === 'leases' && document.querySelector('.details.unselected')")
}

func TestLeases_NoTimerRunsWithoutALeader(t *testing.T) {
	c := startCluster(t, 3)
	token := c.acquire("jobs/a", "alice")
	leader := c.leader()
	home, other := c.others(leader)[0], c.others(leader)[1]
	home.waitUntilApplied(token)
	p := open(t, home.url+"/#leases")
	p.waitForText(leaseRows, "of 600 s")

	p.expectDown(leader, other)
	other.kill()
	leader.kill()
	p.waitForText(leaseRows, "no leader")
	p.navigate("about:blank")
	// A newly loaded UI must also list the leases without a leader.
	p.navigate(home.url + "/#leases")
	p.waitForText(leaseRows, "no leader")

	other.start()
	p.waitForText(leaseRows, "of 600 s")
}

func TestLeases_HostileTextStaysTextAndFits(t *testing.T) {
	const markup = `<img src=x onerror=alert(1)>`
	name, holder := strings.Repeat("W", 200)+"/"+strings.Repeat("W", 54), markup+"א"+strings.Repeat("W", 220)
	c := startCluster(t, 1, steady...)
	c.call("POST", "/v1/acquire", map[string]any{"name": name, "holder": holder, "ttl_ms": 600_000, "value": markup + strings.Repeat("W", 4000)}, nil)
	p := open(t, c.leader().url+"/#leases")
	p.selectLease(name)
	p.waitForText(".details code", markup)
	check := func(state string) {
		for _, width := range []int64{1440, 375} {
			p.resize(width, 900)
			p.checkWidth(state)
			p.waitFor(`[...document.querySelectorAll('.card, .table, dialog')].every((e) => e.scrollWidth <= e.clientWidth)`)
		}
		if eval[bool](p, "document.querySelector('img') !== null") {
			t.Errorf("%s: text became an element", state)
		}
	}
	check("the Leases view")
	p.checkAccessibility("the Leases view on a phone")
	p.click("Revoke")
	check("the Revoke dialog")
	p.submitDialog("Revoke", fields{"Reason": markup})
	p.click("Show all events")
	p.waitForText("#events", "(token 4): "+markup)
	check("the Events view")
}

func TestLeaseCard_AcquiresSelectsAndRewinds(t *testing.T) {
	c := startCluster(t, 3, append([]string{"--lab"}, steady...)...)
	p := open(t, c.leader().url)
	p.waitForLeader(c)
	p.fill("Time to live", "600")
	p.click("Acquire lease")
	p.waitForText(".lease.on", "of 600 s")
	p.waitForText(".lease.on .token", fmt.Sprint(c.readLease("jobs/nightly").Token))
	c.call("POST", "/v1/transfer", struct{}{}, nil)
	p.waitForLeader(c)
	for _, name := range []string{"a", "b", "c"} {
		c.acquire(name, "bob")
	}
	const rows = "button.lease > b"
	p.waitFor(textsOf+".join() === 'b,c,jobs/nightly'", rows)
	p.waitForText(".list", "3 of 4 shown")

	p.click("Replay last election")
	p.waitFor(textsOf+".join() === 'jobs/nightly'", rows)
	p.waitForNoText(".list", "Acquire")
	p.click("Back to live")
	p.clickOn(".lease.on")
	p.waitFor(textsOf+".join() === 'a,b,c'", rows)
}

// heldPolls keeps the page's requests to one node in flight until the test calls releasePolls.
const heldPolls = `{
	const [send, released] = [fetch, new Promise((resolve) => { window.releasePolls = resolve; })];
	window.fetch = (url, options) => (String(url).startsWith(%s) ? released.then(() => send(url, options)) : send(url, options));
}`

func TestLeasesDoNotReportAMissingLeaderWhileConnecting(t *testing.T) {
	c := startCluster(t, 3, steady...)
	token := c.acquire("jobs/nightly", "alice")
	leader := c.leader()
	follower := c.others(leader)[0]
	follower.waitUntilApplied(token)
	p := open(t, "about:blank")
	script := cdppage.AddScriptToEvaluateOnNewDocumentParams{Source: format(heldPolls, leader.url)}
	if _, err := chromedp.Call(p.ctx, cdppage.AddScriptToEvaluateOnNewDocument, script); err != nil {
		t.Fatal(err)
	}
	p.navigate(follower.url + "/#leases")
	p.waitForText("#leases", "nightly")
	p.waitForStatus("Connecting…")
	if shown := p.texts("main")[0]; strings.Contains(strings.ToLower(shown), "no leader") {
		t.Errorf("before the leader's first report, the view shows %q, want no claim about a leader", shown)
	}
	eval[bool](p, "releasePolls(), true")
	p.waitForText(".foot", "Live")
}
