package browser_test

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/heapprofiler"
	"github.com/chromedp/cdproto/tracing"
	"github.com/chromedp/chromedp"
)

var watched = flag.Duration("for", time.Minute, "how long BenchmarkPage watches")

// scroll moves through the leases in each frame, and counts the frames.
const scroll = `(() => {
  window.drawn = 0;
  const rows = document.getElementById('rows');
  (function step() {
    drawn++;
    rows.scrollTop = rows.scrollTop + rows.clientHeight >= rows.scrollHeight - 1 ? 0 : rows.scrollTop + 100;
    requestAnimationFrame(step);
  })();
})()`

// BenchmarkPage tells how smooth the page is with 10,000 leases that are renewed every 5 s,
// which makes 2,000 events a second: its longest task, and by how much its memory grows.
func BenchmarkPage(b *testing.B) {
	c := startCluster(b, 3)
	leader := c.leader(b)
	type renewal struct {
		Name  string `json:"name"`
		Token uint64 `json:"token"`
	}
	var renewals []renewal
	for len(renewals) < 10_000 {
		var calls []any
		for i := range 250 {
			calls = append(calls, map[string]any{"acquire": map[string]any{"name": fmt.Sprintf("jobs/%05d", len(renewals)+i), "holder": "alice", "ttl_ms": 15_000}})
		}
		var answer struct{ Results []struct{ Acquire renewal } }
		if err := c.ask(leader, "POST", "/v1/batch", map[string]any{"calls": calls}, &answer); err != nil {
			b.Fatal(err)
		}
		for _, r := range answer.Results {
			renewals = append(renewals, r.Acquire)
		}
	}
	ctx, stop := context.WithCancel(b.Context())
	var renewer sync.WaitGroup
	defer renewer.Wait()
	defer stop()
	renewer.Go(func() {
		tick := time.NewTicker(250 * time.Millisecond)
		defer tick.Stop()
		for {
			for part := range slices.Chunk(renewals, 500) {
				select {
				case <-ctx.Done():
					return
				case <-tick.C:
				}
				if err := c.ask(leader, "POST", "/v1/renew-many", map[string]any{"holder": "alice", "renewals": part}, nil); err != nil {
					b.Error(err)
					return
				}
			}
		}
	})

	p := open(b, c.url(leader))
	p.waitForText(b, "#headline", "10,000 leases")
	p.waitFor(b, "document.getElementById('rows').scrollHeight >= 400000")
	eval[chromedp.Void](b, p, scroll)
	time.Sleep(15 * time.Second) // until it has heard of each lease, and keeps no more than that
	eval[int](b, p, "drawn = 0")
	begun, before := time.Now(), p.memory(b)
	longest, longestCPU := p.tasks(b, func() {
		for b.Loop() {
			time.Sleep(*watched)
		}
	})
	b.ReportMetric(longest, "ms-longest-task")
	b.ReportMetric(longestCPU, "ms-longest-task-cpu")
	b.ReportMetric(eval[float64](b, p, "drawn")/time.Since(begun).Seconds(), "frames/s")
	b.ReportMetric((p.memory(b)-before)/1e6, "MB-growth")
	b.ReportMetric(0, "ns/op")
}

// tasks returns how long the longest task of a page's main thread was meanwhile, in milliseconds:
// by the clock, and by the time of a processor. On a busy machine the first is much longer.
func (p *page) tasks(b *testing.B, meanwhile func()) (longest, longestCPU float64) {
	type event struct {
		Name, Ph  string
		Pid, Tid  int
		Dur, Tdur float64 // in microseconds
		Args      struct{ Name string }
	}
	var events []event
	complete := make(chan bool, 1)
	err := chromedp.Listen(p.ctx, func(ev any) {
		switch ev := ev.(type) {
		case *tracing.EventDataCollected:
			for _, text := range ev.Value {
				var e event
				if json.Unmarshal(text, &e) == nil {
					events = append(events, e)
				}
			}
		case *tracing.EventTracingComplete:
			complete <- !ev.DataLossOccurred
		}
	})
	if err != nil {
		b.Fatal(err)
	}
	config := tracing.TraceConfig{ExcludedCategories: []string{"*"}, IncludedCategories: []string{"toplevel"}}
	if _, err := chromedp.Call(p.ctx, tracing.Start, tracing.StartParams{TraceConfig: &config}); err != nil {
		b.Fatal(err)
	}
	meanwhile()
	if _, err := chromedp.Call(p.ctx, tracing.End, cdp.Empty{}); err != nil {
		b.Fatal(err)
	}
	if !<-complete {
		b.Error("the trace has gaps: watch for a shorter time")
	}
	type thread struct{ pid, tid int }
	pages := map[thread]bool{}
	for _, e := range events {
		if e.Name == "thread_name" && e.Args.Name == "CrRendererMain" {
			pages[thread{e.Pid, e.Tid}] = true
		}
	}
	for _, e := range events {
		if pages[thread{e.Pid, e.Tid}] {
			longest, longestCPU = max(longest, e.Dur/1000), max(longestCPU, e.Tdur/1000)
		}
	}
	return longest, longestCPU
}

// memory is what the page's JavaScript needs, in bytes: the least of some readings, for events
// that wait to be read come and go.
func (p *page) memory(t testing.TB) float64 {
	t.Helper()
	least := math.Inf(1)
	for range 5 {
		if _, err := chromedp.Call(p.ctx, heapprofiler.CollectGarbage, cdp.Empty{}); err != nil {
			t.Fatal(err)
		}
		least = min(least, eval[float64](t, p, "performance.memory.usedJSHeapSize"))
		time.Sleep(time.Second)
	}
	return least
}
