package browser_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"
)

// A page that stays open while its cluster is wiped shows the new one as it forms, then its leader,
// leases, log and events, and nothing of the old one. Its workers begin again.
func TestWipe(t *testing.T) {
	c := startCluster(t, 3)
	c.acquire(t, "ghost/a", "gh")
	c.acquire(t, "ghost/b", "gh")
	p := open(t, c.url(c.nodes[1])+"/#open=cluster,log,leases,workers,story")
	p.waitForText(t, "#rows .name", "ghost/a")
	eval[chromedp.Void](t, p, "document.getElementById('add-worker').click()")
	p.waitForText(t, "#crew", "alice believes that it holds the lease")
	eval[chromedp.Void](t, p, press, "alice", "[data-act=freeze]")

	c.stop(p)
	p.waitForText(t, "#headline", "No node answers.")
	for _, n := range c.nodes {
		if err := os.RemoveAll(n.data); err != nil {
			t.Fatal(err)
		}
	}
	c.nodes[0].start(t)
	p.waitForText(t, "#headline", "The cluster is forming.")
	p.waitFor(t, "!document.body.innerText.includes('ghost')")
	for _, n := range c.nodes[1:] {
		n.start(t)
	}
	p.waitForText(t, "#headline", c.leader(t).id+" leads")
	p.waitForText(t, "#headline", "3 of 3 nodes answer.")
	p.waitFor(t, "!document.body.innerText.includes('ghost')")
	p.waitForText(t, "#crew", "alice believes that it holds the lease")
	p.waitForText(t, "#crew", "Latest: wrote with token")
	c.acquire(t, "new/a", "carol")
	p.waitForText(t, "#rows .name", "new/a")
	p.waitForText(t, "#events", "carol holds new/a")
	p.waitFor(t, "document.querySelector('#entries .acquire')")
}

// A restored cluster keeps its id. Its leases are over, and its indexes go on far above.
func TestRestore(t *testing.T) {
	c := startCluster(t, 3)
	c.acquire(t, "ghost/a", "gh")
	p := open(t, c.url(c.nodes[0]))
	p.waitForText(t, "#rows .name", "ghost/a")
	first := c.nodes[0]
	backup, restored := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "restored")
	run(t, "snapshot", "save", "--server", first.address, backup)
	c.stop(p)
	run(t, "snapshot", "restore", "--id", first.id, "--address", first.address, "--data", restored, backup)
	first.args = []string{"serve", "--id", first.id, "--address", first.address, "--data", restored}
	first.start(t)
	c.leader(t)
	p.waitForText(t, "#headline", "1 of 1 node answers. 0 leases")
	p.waitFor(t, "!document.getElementById('rows').innerText.includes('ghost')")
	c.acquire(t, "new/a", "carol")
	p.waitForText(t, "#rows .name", "new/a")
	p.waitForText(t, "#events", "carol holds new/a")
}

// stop ends all nodes of a cluster that a page looks at.
func (c *cluster) stop(p *page) {
	for _, n := range c.nodes {
		p.mayFail(c.url(n))
		n.kill()
	}
}
