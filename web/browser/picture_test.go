package browser_test

import (
	"flag"
	"net/http"
	"testing"

	"github.com/chromedp/chromedp"
)

var picture = flag.String("picture", "", "the file to which TestPicture writes the screenshot for the README")

// TestPicture takes the screenshot for the README. It looks best with the font Inter installed.
// Reduce the file to 256 colors, for example with pngquant, before you commit it.
//
//	go -C web/browser test -run Picture -picture ../../docs/page.png
func TestPicture(t *testing.T) {
	if *picture == "" {
		t.Skip("no -picture flag")
	}
	c := startScriptCluster(t, 5)
	c.acquire("jobs/nightly", "alice")
	c.acquire("db/primary", "bob")
	p := open(t, c.startGateway(c.nodes[0]), chromedp.Flag("font-render-hinting", "none"))
	p.expectStatus(http.StatusBadGateway, "/nodes/")
	p.waitForText(".list", "alice")
	p.startScenario("Crash the leader")
	for step := 1; step < 4; step++ {
		p.reachStep(step)
		p.clickOn(".guide .main")
	}
	p.reachStep(4)
	p.do(chromedp.EmulateViewport(1440, 900, chromedp.EmulateScale(1.5)))
	p.waitForFrame()
	p.screenshot(*picture)
}
