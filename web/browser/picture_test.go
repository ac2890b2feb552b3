package browser_test

import (
	"flag"
	"os"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

var picture = flag.String("picture", "", "the file in which TestPicture puts a picture of the page")

// The picture in the README is made here, so that it can be made again when the page changes:
//
//	go -C web/browser test -run Picture -picture ../../docs/page.png
func TestPicture(t *testing.T) {
	if *picture == "" {
		t.Skip("it tests nothing")
	}
	c := startCluster(t, 3, "--fast-failover=false") // the page must have time to miss the leader
	for name, holder := range map[string]string{
		"jobs/invoices": "worker-1", "jobs/nightly": "worker-2", "leader/billing": "billing-7f9c", "leader/search": "search-0",
	} {
		c.acquire(t, name, holder)
	}
	p := open(t, c.url(c.nodes[0])+"/#open=cluster,log,leases,workers,time")
	p.do(t, chromedp.EmulateViewport(1280, 1200))
	p.waitForText(t, "#headline", "3 of 3 nodes answer.")
	old := c.leader(t)
	p.mayFail(c.url(old))
	old.kill()
	c.leader(t)
	old.start(t)
	p.waitForText(t, "#headline", "3 of 3 nodes answer.")

	for range 3 {
		eval[chromedp.Void](t, p, "document.getElementById('add-worker').click()")
	}
	p.freezeAndWake(t)
	p.do(t, chromedp.Sleep(20*time.Second)) // for bars that can be seen
	eval[chromedp.Void](t, p, "document.getElementById('workers').open = false")
	p.do(t, chromedp.Sleep(time.Second)) // it is drawn again
	height := eval[float64](t, p, "document.querySelectorAll('#lanes .client')[1].getBoundingClientRect().bottom")
	p.do(t, chromedp.EmulateViewport(1280, int64(height)+4))
	image, err := chromedp.Run(p.ctx, chromedp.CaptureScreenshot())
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(*picture, image, 0o644); err != nil {
		t.Fatal(err)
	}
}
