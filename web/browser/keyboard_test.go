package browser_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// All that the page can do is done without a mouse, and the focus is always in sight.
func TestKeyboard(t *testing.T) {
	c := startCluster(t, 3)
	p := open(t, c.url(c.leader(t)))
	p.waitForText(t, "#headline", "3 of 3 nodes answer.")

	p.tabTo(t, "#acquire [name=name]")
	p.press(t, "jobs/a", kb.Tab, "alice", kb.Enter)
	p.waitForText(t, "#result", "alice holds jobs/a")
	p.waitForText(t, "#rows", "release")
	p.tabTo(t, "#rows [data-do=renew]")
	p.press(t, kb.Enter)
	p.waitForText(t, "#result", "jobs/a has its full TTL again.")
	p.waitFor(t, "document.activeElement.dataset.do === 'renew'") // although the list was drawn again
	p.tabTo(t, "#rows [data-do=revoke]")
	p.press(t, kb.Enter, "maintenance", kb.Enter)
	p.waitForText(t, "#result", "jobs/a was taken away from alice.")
	p.waitForText(t, "#events", "maintenance")

	p.press(t, "?")
	p.waitFor(t, "document.getElementById('help').open")
	p.press(t, kb.Escape)
	p.waitFor(t, "!document.getElementById('help').open")
	p.press(t, "/", "/none") // no name begins so
	p.waitForText(t, "#rows", "No lease here.")
	p.tabTo(t, "#entries")
	p.press(t, kb.ArrowLeft)
	p.waitForText(t, "#entry", "Entry ")
	p.tabTo(t, "#workers > summary")
	p.press(t, kb.Enter)
	p.tabTo(t, "#add-worker")
	p.press(t, kb.Enter)
	p.waitForText(t, "#crew", "alice believes that it holds the lease")
	p.tabTo(t, "#crew [data-act=freeze]")
	p.press(t, " ")
	p.waitForText(t, "#crew", "alice is frozen")
}

// The Tab key leaves the leases after one of them, however many there are, and the focus is
// never lost, also when a row or its buttons go away.
func TestKeyboardLeavesTheLeases(t *testing.T) {
	c := startCluster(t, 3)
	for i := range 30 {
		c.acquire(t, fmt.Sprintf("jobs/%02d", i), "alice")
	}
	p := open(t, c.url(c.leader(t))+"/#open=leases")
	p.waitForText(t, "#headline", "30 leases")
	p.waitForText(t, "#rows", "jobs/08")
	const focused = "document.activeElement.closest('#rows .row')?.dataset.key === %s"
	p.tabTo(t, "#rows .row")
	p.press(t, kb.End)
	p.waitFor(t, focused, "jobs/29")
	p.press(t, kb.Home)
	for i := range 30 {
		p.waitFor(t, focused, fmt.Sprintf("jobs/%02d", i))
		p.press(t, kb.ArrowDown)
	}
	p.press(t, kb.Tab, kb.Enter, "maintenance", kb.Enter)
	p.waitForText(t, "#result", "jobs/29 was taken away from alice.")
	p.waitFor(t, "!document.querySelector('#rows [data-key=\"jobs/29\"] button')")
	p.waitFor(t, focused, "jobs/29")
	p.press(t, kb.Tab)
	p.waitFor(t, "document.activeElement.matches('#workers > summary')")

	// The wheel takes the row with the focus away, and the next one in sight is reached.
	eval[chromedp.Void](t, p, "document.querySelector('#rows .row[tabindex=\"0\"]').focus()")
	p.waitFor(t, focused, "jobs/29")
	eval[chromedp.Void](t, p, "document.getElementById('rows').scrollTop = 0")
	p.waitFor(t, "document.activeElement.id === 'rows'")
	p.press(t, kb.Tab)
	p.waitFor(t, focused, "jobs/00")

	// While the row is in sight it keeps the focus.
	p.press(t, kb.ArrowDown, kb.ArrowDown, kb.ArrowDown)
	eval[chromedp.Void](t, p, "document.getElementById('rows').scrollTop = 120")
	p.waitFor(t, "!document.querySelector('#rows [data-key=\"jobs/00\"]')")
	p.waitFor(t, focused, "jobs/03")
	if made := eval[int](t, p, madeByScrolling); made > 1 {
		t.Errorf("scrolling by one row made %d rows, want only the one that comes into sight", made)
	}
}

// madeByScrolling scrolls the leases by one row, and counts the rows that the page makes for that.
const madeByScrolling = `(() => {
  const [rows, create, made] = [document.getElementById('rows'), document.createElement.bind(document), []];
  document.createElement = (tag) => { made.push(create(tag)); return made.at(-1); };
  rows.scrollTop += 40;
  rows.dispatchEvent(new Event('scroll'));
  delete document.createElement;
  return made.filter((e) => e.matches('.row')).length;
})()`

// press presses the keys of a text. As with a real keyboard, a page that uses up a key keeps
// it from writing its letter.
func (p *page) press(t *testing.T, texts ...string) {
	t.Helper()
	for _, key := range strings.Join(texts, "") {
		events := kb.Encode(key)
		down, up := events[0], events[len(events)-1]
		if len(events) == 3 {
			down.Text = events[1].Text
		}
		for _, event := range []*input.DispatchKeyEventParams{down, up} {
			if _, err := chromedp.Call(p.ctx, input.DispatchKeyEvent, *event); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// tabTo goes on to an element, round the page if it has to.
func (p *page) tabTo(t *testing.T, selector string) {
	t.Helper()
	for range 100 {
		p.press(t, kb.Tab)
		if !eval[bool](t, p, "document.activeElement === document.body || getComputedStyle(document.activeElement).outlineStyle !== 'none'") {
			t.Errorf("on the way to %s the focus is out of sight, at %s", selector, eval[string](t, p, "document.activeElement.outerHTML"))
		}
		if eval[bool](t, p, "document.activeElement.matches(%s)", selector) {
			return
		}
	}
	t.Fatalf("the Tab key does not lead to %s", selector)
}
