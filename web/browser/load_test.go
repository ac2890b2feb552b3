package browser_test

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/heapprofiler"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/cdproto/tracing"
	"github.com/chromedp/chromedp"
)

var (
	watchTime = flag.Duration("for", time.Minute, "how long BenchmarkPage watches each view")
	warmUp    = flag.Duration("warm-up", 15*time.Second, "how long BenchmarkPage waits before it measures; the history of Raft grows for 5m")
)

const (
	loadLeases  = 10_000
	renewalSize = 500
	renewalRate = 2000 // per second; each renewal is one event
)

// animate counts the frames, and scrolls the table of the current view in each frame.
const animate = `window.frameCount = 0, (function step() {
  frameCount++;
  const list = document.querySelector('main [role=grid]');
  if (list) list.scrollTop = list.scrollTop + list.clientHeight >= list.scrollHeight - 1 ? 0 : list.scrollTop + 100;
  return requestAnimationFrame(step);
})()`

// BenchmarkPage measures each view with 10,000 leases and 2,000 events a second. It reports the longest
// task on the browser's main thread, during which the UI cannot react to input, both while the view opens
// and afterwards. Memory is the JavaScript heap of the one page that visits all views.
func BenchmarkPage(b *testing.B) {
	c := startCluster(b, 3, append(steady, "--lab")...)
	renewed := keepRenewing(c, acquireMany(c))
	p := open(b, c.leader().url+"/#leases")
	p.waitForText("main", "of 10,000")
	eval[int](p, animate)
	time.Sleep(*warmUp)

	for _, view := range []string{"Cluster", "Leases", "Fencing", "Events"} {
		b.Run(view, func(b *testing.B) {
			defer func(parent testing.TB) { p.t = parent }(p.t)
			p.t = b
			opening := p.longestTask(func() {
				p.showView(view)
				time.Sleep(2 * time.Second)
			})
			heapBefore := p.heapSize()
			began, renewedBefore, framesBefore := time.Now(), renewed.Load(), eval[float64](p, "frameCount")
			var frames, events float64
			watching := p.longestTask(func() {
				for b.Loop() {
					time.Sleep(*watchTime)
				}
				seconds := time.Since(began).Seconds()
				frames, events = (eval[float64](p, "frameCount")-framesBefore)/seconds, float64(renewed.Load()-renewedBefore)/seconds
			})
			heap := p.heapSize()
			b.ReportMetric(opening.wall, "ms-longest-opening-task")
			b.ReportMetric(watching.wall, "ms-longest-task")
			b.ReportMetric(max(opening.cpu, watching.cpu), "ms-longest-cpu")
			b.ReportMetric(frames, "frames/s")
			b.ReportMetric(events, "events/s")
			b.ReportMetric(heap/1e6, "MB-heap")
			b.ReportMetric((heap-heapBefore)/1e6, "MB-growth")
			b.ReportMetric(0, "ns/op")
		})
	}
}

type renewal struct {
	Name  string `json:"name"`
	Token uint64 `json:"token"`
}

func acquireMany(c *cluster) (leases []renewal) {
	for len(leases) < loadLeases {
		var calls []any
		for i := range 250 {
			name := fmt.Sprintf("jobs/%05d", len(leases)+i)
			calls = append(calls, map[string]any{"acquire": map[string]any{"name": name, "holder": "alice", "ttl_ms": 30_000}})
		}
		var batch struct{ Results []struct{ Acquire renewal } }
		c.call("POST", "/v1/batch", map[string]any{"calls": calls}, &batch)
		for _, result := range batch.Results {
			leases = append(leases, result.Acquire)
		}
	}
	return leases
}

// keepRenewing renews the leases in turn until the benchmark ends, and counts the renewals.
func keepRenewing(c *cluster, leases []renewal) *atomic.Int64 {
	leader, ctx := c.leader(), c.t.Context()
	var renewed atomic.Int64
	var renewer sync.WaitGroup
	c.t.Cleanup(renewer.Wait) // the context ends before the cleanup
	renewer.Go(func() {
		tick := time.Tick(renewalSize * time.Second / renewalRate)
		for {
			for part := range slices.Chunk(leases, renewalSize) {
				select {
				case <-ctx.Done():
					return
				case <-tick:
				}
				if err := leader.request("POST", "/v1/renew-many", map[string]any{"holder": "alice", "renewals": part}, nil); err != nil {
					c.t.Error(err)
					return
				}
				renewed.Add(int64(len(part)))
			}
		}
	})
	return &renewed
}

// taskTime is the duration of a task in milliseconds. On a busy machine, the wall time is much longer
// than the CPU time.
type taskTime struct{ wall, cpu float64 }

type traceEvent struct {
	Name      string
	Pid, Tid  int
	Dur, Tdur float64 // wall time and CPU time, in microseconds
	Args      struct{ Name string }
}

// longestTask returns the duration of the longest task on the page's main thread while f runs.
func (p *page) longestTask(f func()) (longest taskTime) {
	type thread struct{ pid, tid int }
	events := p.trace(f)
	mainThreads := make(map[thread]bool)
	for _, e := range events {
		if e.Name == "thread_name" && e.Args.Name == "CrRendererMain" {
			mainThreads[thread{e.Pid, e.Tid}] = true
		}
	}
	for _, e := range events {
		if mainThreads[thread{e.Pid, e.Tid}] {
			longest = taskTime{max(longest.wall, e.Dur/1000), max(longest.cpu, e.Tdur/1000)}
		}
	}
	if longest.wall == 0 {
		p.t.Fatal("Chromium's trace contains no task of the page")
	}
	return longest
}

// trace returns the tasks that Chromium has run during f. Only the callback of chromedp.Listen may access
// events until it sends on lostData.
func (p *page) trace(f func()) (events []traceEvent) {
	ctx, stopListening := context.WithCancel(p.ctx)
	defer stopListening()
	lostData := make(chan bool, 1)
	err := chromedp.Listen(ctx, func(message any) {
		switch message := message.(type) {
		case *tracing.EventDataCollected:
			for _, text := range message.Value {
				var e traceEvent
				if json.Unmarshal(text, &e) == nil {
					events = append(events, e)
				}
			}
		case *tracing.EventTracingComplete:
			lostData <- message.DataLossOccurred
		}
	})
	if err != nil {
		p.t.Fatal(err)
	}
	config := tracing.TraceConfig{ExcludedCategories: []string{"*"}, IncludedCategories: []string{"toplevel"}}
	if _, err := chromedp.Call(ctx, tracing.Start, tracing.StartParams{TraceConfig: &config}); err != nil {
		p.t.Fatal(err)
	}
	f()
	if _, err := chromedp.Call(ctx, tracing.End, cdp.Empty{}); err != nil {
		p.t.Fatal(err)
	}
	select {
	case lost := <-lostData:
		if lost {
			p.t.Error("Chromium's trace has gaps; use a shorter -for")
		}
	case <-time.After(5 * patience):
		p.t.Fatal("Chromium did not deliver its trace")
	}
	return events
}

// heapSize returns the bytes that the page's JavaScript retains. It is the least of several
// readings, because events that wait to be processed come and go.
func (p *page) heapSize() float64 {
	least := math.Inf(1)
	for range 5 {
		if _, err := chromedp.Call(p.ctx, heapprofiler.CollectGarbage, cdp.Empty{}); err != nil {
			p.t.Fatal(err)
		}
		usage, err := chromedp.Call(p.ctx, runtime.GetHeapUsage, cdp.Empty{})
		if err != nil {
			p.t.Fatal(err)
		}
		least = min(least, usage.UsedSize)
		time.Sleep(300 * time.Millisecond)
	}
	return least
}
