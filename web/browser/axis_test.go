package browser_test

import (
	"fmt"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// cutTimes chooses a span, which draws the axis anew, and lists the times that are partly hidden.
const cutTimes = `((seconds) => {
  const span = document.getElementById('span');
  span.value = seconds;
  span.dispatchEvent(new Event('change'));
  const [labels, future] = ['.labels b', '.future'].map((s) => document.querySelector(s).getBoundingClientRect());
  return [...document.querySelectorAll('.axis time:not(:empty)')].filter((time) => {
    const { left, right } = time.getBoundingClientRect();
    return left < labels.right - 2 || right > future.left + 2;
  }).map((time) => time.textContent).join();
})(%s)`

// The times on the axis are whole: none lies under the labels of the lanes, or under "now".
func TestAxis(t *testing.T) {
	c := startCluster(t, 3)
	p := open(t, c.url(c.leader(t))+"/#open=time")
	p.waitForText(t, ".axis time", ":")
	for _, seconds := range []int{10, 60, 300} {
		if cut := eval[string](t, p, cutTimes, seconds); cut != "" {
			t.Errorf("with %d s in sight these times are cut off: %s", seconds, cut)
		}
	}
}

// With more lanes than the screen has room for, the text of a chosen moment is in sight. The lanes
// have their labels on a phone too.
func TestManyLanes(t *testing.T) {
	c := startCluster(t, 3)
	for i := range 12 {
		c.acquire(t, fmt.Sprintf("jobs/%d", i), "alice")
	}
	p := open(t, c.url(c.leader(t))+"/#open=time")
	p.waitFor(t, "document.querySelectorAll('.client').length === 12")
	p.tabTo(t, "#lanes")
	p.press(t, kb.ArrowLeft)
	p.waitForText(t, "#moment", "By the log")
	for _, width := range []int64{1440, 375} {
		p.do(t, chromedp.EmulateViewport(width, 900))
		if below := eval[float64](t, p, "(scrollTo(0, 0), document.getElementById('moment').getBoundingClientRect().bottom - innerHeight)"); below > 1 {
			t.Errorf("at a width of %d the text ends %.0f pixels below the screen", width, below)
		}
		if got, want := eval[string](t, p, "document.querySelector('.client > b').innerText"), "alice\nlog\nbelief"; got != want {
			t.Errorf("at a width of %d: got the labels %q, want %q", width, got, want)
		}
	}
}
