package browser_test

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// clipped lists the cells of the leases whose times or buttons are cut off.
const clipped = `[...document.querySelectorAll('.row.head > span, #rows .ttl, #rows .actions')].filter((cell) => {
  const range = document.createRange();
  range.selectNodeContents(cell);
  const [text, room] = [range.getBoundingClientRect(), cell.getBoundingClientRect()];
  return text.width > 0 && (text.left < room.left - 1 || text.right > room.right + 1);
}).map((cell) => cell.textContent).join()`

// Times and buttons have room in each width, and a value can be read as a whole without a mouse.
func TestRows(t *testing.T) {
	c := startCluster(t, 3)
	value := "http://10.0.0.17:8080/" + strings.Repeat("long/", 40)
	lease := map[string]any{"name": "leader/a", "holder": "alice", "ttl_ms": 3_599_000, "value": value}
	if err := c.ask(c.leader(t), "POST", "/v1/acquire", lease, nil); err != nil {
		t.Fatal(err)
	}
	p := open(t, c.url(c.leader(t)))
	p.waitForText(t, "#headline", "3 of 3 nodes answer.")
	p.submit(t, "acquire", map[string]string{"name": "leader/b", "holder": "bob"})
	p.waitForText(t, "#rows .actions", "renew")
	p.waitForText(t, "#rows .name", "http://10.0.0.17")
	p.waitForText(t, "#rows .ttl", " s")
	for _, width := range []int64{1440, 1280, 1100, 830, 375} {
		p.do(t, chromedp.EmulateViewport(width, 800))
		if cut := eval[string](t, p, clipped); cut != "" {
			t.Errorf("at a width of %d these are cut off: %s", width, cut)
		}
	}
	p.tabTo(t, "#rows .row")
	p.press(t, kb.Home)
	p.waitForText(t, "#entry", value)

	// A queue has room for its length, if not for all names.
	for _, next := range []struct{ holder, queue string }{{"carol", "carol"}, {"dave", "2: carol, dave"}} {
		p.submit(t, "acquire", map[string]string{"name": "leader/a", "holder": next.holder, "wait": "60"})
		p.waitForText(t, "#rows [data-label=Queue]", next.queue)
	}
	p.do(t, chromedp.EmulateViewport(1280, 800))
	p.waitFor(t, `[...document.querySelectorAll('#rows [data-label=Queue]')].every((e) => e.scrollWidth <= e.clientWidth && e.scrollHeight <= e.clientHeight)`)
	for range 70 { // until the grant is not among the entries in sight
		if err := c.ask(c.leader(t), "PUT", "/v1/registers/r", map[string]string{"value": "x"}, nil); err != nil {
			t.Fatal(err)
		}
	}
	p.press(t, kb.End, kb.Home)
	p.waitForText(t, "#entry", value)
}

// beginsInSight tells whether the first letter of a text can be seen, in each of the three places that show it.
const beginsInSight = `((text) => ['#rows .holder', '#rows .name', '.client > b span'].every((selector) => {
  const cell = [...document.querySelectorAll(selector)].find((e) => e.textContent.includes(text));
  const letters = (cell.lastElementChild ?? cell).firstChild;
  const range = document.createRange();
  range.setStart(letters, letters.data.indexOf(text));
  range.setEnd(letters, range.startOffset + 1);
  const [first, room] = [range.getBoundingClientRect(), cell.getBoundingClientRect()];
  return first.left >= room.left - 1 && first.right <= room.right + 1;
}))(%s)`

// ringsFit tells whether the cells of buttons have room for the ring of the focus.
const ringsFit = `[...document.querySelectorAll('#rows button')].every((e) => {
  const [button, room] = [e, e.parentElement].map((one) => one.getBoundingClientRect());
  return Math.min(button.left - room.left, button.top - room.top, room.right - button.right, room.bottom - button.bottom) > 3.9;
})`

// A usual holder is whole, a long one keeps its beginning in either direction, and so the focus its ring.
func TestCells(t *testing.T) {
	c := startCluster(t, 3)
	c.acquire(t, "a", "worker-eu-west-1")
	hebrew := strings.Repeat("שלום", 25)
	lease := map[string]any{"name": "b", "holder": hebrew, "value": hebrew, "ttl_ms": 600_000}
	if err := c.ask(c.leader(t), "POST", "/v1/acquire", lease, nil); err != nil {
		t.Fatal(err)
	}
	p := open(t, c.url(c.leader(t))+"/#open=leases,time")
	p.waitForText(t, "#rows .name", hebrew)
	p.waitForText(t, ".client", hebrew)
	for _, width := range []int64{1440, 1024, 375} {
		p.do(t, chromedp.EmulateViewport(width, 900))
		if width > 375 && eval[bool](t, p, "((e) => e.scrollWidth > e.clientWidth)(document.querySelector('#rows .holder'))") {
			t.Errorf("at a width of %d a holder of 16 letters is cut", width)
		}
		if !eval[bool](t, p, beginsInSight, hebrew) {
			t.Errorf("at a width of %d text from right to left has lost its beginning", width)
		}
		if !eval[bool](t, p, ringsFit) {
			t.Errorf("at a width of %d the ring of the focus is cut", width)
		}
	}
	if got := eval[string](t, p, "document.querySelector('#rows .row').innerText"); !strings.Contains(got, "none known") {
		t.Errorf("got the row %q, want it to say that no previous holder is known", got)
	}
}
