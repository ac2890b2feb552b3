package browser_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
)

// clickSeries returns a function that sends the next click of a series at one point. The events carry
// their own times, so the UI sees them an interval apart even on a busy machine.
func (p *page) clickSeries(point []float64, interval time.Duration) func() {
	start, count := time.Now(), 0
	return func() {
		p.t.Helper()
		at := start.Add(time.Duration(count) * interval)
		count++
		p.do(chromedp.MouseClickXY(point[0], point[1], chromedp.ClickCount(count), func(event *input.DispatchMouseEventParams) {
			event.Timestamp = input.TimeSinceEpoch(float64(at.UnixMilli()) / 1000)
		}))
		p.waitForFrame()
	}
}

// centerOf waits for the control with the given name, and returns its center.
func (p *page) centerOf(scope, name string) []float64 {
	p.t.Helper()
	control := format(findControl, scope, name)
	p.waitFor(control)
	return eval[[]float64](p, "((box) => [box.x + box.width / 2, box.y + box.height / 2])("+control+".getBoundingClientRect())")
}

func TestDoubleClick_SparesTheTimelineBehindAMenu(t *testing.T) {
	c := startCluster(t, 3, slices.Concat(steady, []string{"--lab"})...)
	c.acquire("jobs/nightly", "alice")
	// The menu of n1, at the top, does not reach the timeline.
	next := c.others(c.leader(), c.node("n1"))[0]
	p := open(t, next.url)
	p.expectStatus(503, "/v1/leases") // the old leader refuses a read that arrives during the transfer
	p.resize(1280, 800)
	p.waitForStatus("Leader: ", "3 of 3 nodes up")
	p.waitForText(".list", "alice")
	p.clickOn(".node[data-node=" + next.ID + "]")
	point := p.centerOf(".menu", "Make leader")
	click := p.clickSeries(point, 150*time.Millisecond)

	click()
	if !eval[bool](p, "document.elementFromPoint(...%s).closest('.scrubber') !== null", point) {
		t.Fatalf("the first click has not uncovered the timeline at %v", point)
	}
	click()
	const moment = "document.querySelector('.scrubber').ariaValueText"
	if shown := eval[string](p, moment); shown != "Live" {
		t.Fatalf("after a double click on Make leader, the timeline is at %q, want Live", shown)
	}
	p.waitForStatus("Leader: " + next.ID)

	// A later click at the same point is meant for the timeline.
	eventually(t, func() error {
		p.clickSeries(point, 0)()
		if shown := eval[string](p, moment); shown == "Live" {
			return fmt.Errorf("a click at %v does not rewind the timeline", point)
		}
		return nil
	})
}

func TestRenew_CountsEveryClickOfASeries(t *testing.T) {
	const clicks = 8
	c := startCluster(t, 1, steady...)
	p := open(t, c.leader().url+"/#leases")
	p.waitForLeader(c)
	p.clickIn(".tools", "Acquire")
	p.submitDialog("Acquire", fields{"Lease name": "jobs/a", "Time to live": "600"})
	p.waitForText(".activity", "Granted to")
	// The leader may combine renewals, so the test counts the requests.
	eval[bool](p, `window.renewals = 0, new PerformanceObserver((list) => {
	  window.renewals += list.getEntries().filter(({ name }) => name.includes('/v1/renew')).length;
	}).observe({ type: 'resource' }), true`)

	click := p.clickSeries(p.centerOf(".details", "Renew"), 370*time.Millisecond)
	for i := range clicks {
		click()
		p.waitFor("window.renewals === %s", i+1)
	}
}
