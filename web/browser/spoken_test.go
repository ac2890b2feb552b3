package browser_test

import (
	"testing"

	"github.com/chromedp/chromedp/kb"
)

// listen notes what a screen reader would say by itself.
const listen = `(() => {
  window.said = [];
  for (const region of document.querySelectorAll('[role=status], [aria-live=polite]')) {
    new MutationObserver(() => said.push(region.textContent)).observe(region, { subtree: true, childList: true, characterData: true });
  }
  return true;
})()`

// A screen reader is not interrupted by a clock or by each lease. It says who leads now, and the
// entry of the log that the arrow keys have picked.
func TestScreenReader(t *testing.T) {
	c := startCluster(t, 3, "--fast-failover=false") // the page must have time to miss the leader
	leader := c.leader(t)
	p := open(t, c.url(leader))
	p.waitForText(t, "#headline", "3 of 3 nodes answer.")
	eval[bool](t, p, listen)
	clock := eval[string](t, p, "document.querySelector('#headline h1').textContent")
	c.acquire(t, "jobs/a", "alice")
	p.waitForText(t, "#headline", "1 lease,")
	p.waitFor(t, "document.querySelector('#headline h1').textContent !== %s", clock)
	if said := eval[string](t, p, "said.join()"); said != "" {
		t.Errorf("nothing has gone wrong, and it says %q", said)
	}

	p.tabTo(t, "#entries")
	p.press(t, kb.ArrowLeft)
	p.waitFor(t, "said.at(-1)?.startsWith('Entry ')")
	p.mayFail(c.url(leader))
	leader.kill()
	p.waitFor(t, "said.includes('Nobody leads.')")
	p.waitFor(t, "said.includes(%s)", c.leader(t).id+" leads. 2 of 3 nodes answer.")
}
