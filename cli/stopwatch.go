package cli

import (
	"errors"
	"fmt"
	"strings"
	"time"

	urfave "github.com/urfave/cli/v2"

	"leasehold/cli/internal/stopwatch"
	"leasehold/client"
	"leasehold/cluster"
	"leasehold/internal/plain"
)

type stopwatchFlags struct {
	*access
	outages          int
	limit            millis
	heartbeatTimeout millis
}

func (p *program) stopwatchCommand() *urfave.Command {
	f := &stopwatchFlags{access: newAccess(), heartbeatTimeout: millis(cluster.DefaultConfig().HeartbeatTimeout.Milliseconds())}
	return &urfave.Command{
		Name:      "stopwatch",
		Usage:     "measure how long the cluster is unavailable when the leader fails",
		UsageText: "leasehold stopwatch [--outages N] [--for DURATION] [--heartbeat-timeout DURATION] [--json]",
		Description: `Every 2 ms, sends the leader a request that needs a quorum. When the leader stops serving,
the requests go to all nodes. You stop or kill the leader yourself. The command reports each
gap between two successful responses as one of:
  outage    the term changed: there was no leader until a new one was elected. An outage is
            a fast failover if the leader crashed and was replaced within the heartbeat timeout
  stall     the term did not change: the leader, its disk or this program was slow or paused
  handover  the term changed without a crash, and before any timeout could expire:
            the leader transferred leadership

Within one term, gaps shorter than half the heartbeat timeout are not reported. The command
ends when --outages or --for is reached, or when you stop it. It then compares the outages
with a model of Raft's timers. With fast failover, a silent leader is replaced sooner than
the model predicts. The bound assumes an election timeout of at most 500 ms.`,
		Flags: append([]urfave.Flag{
			&urfave.IntFlag{Name: "outages", Destination: &f.outages, DefaultText: "no limit", Usage: "stop after `N` outages"},
			&urfave.GenericFlag{Name: "for", Value: &f.limit, DefaultText: "no limit", Usage: "stop after `DURATION`"},
			&urfave.GenericFlag{Name: "heartbeat-timeout", Value: &f.heartbeatTimeout, Usage: "the heartbeat timeout that the nodes were started with, as a `DURATION`"},
		}, f.flags()...),
		Action: func(c *urfave.Context) error { return p.stopwatch(c, f) },
	}
}

func (p *program) stopwatch(c *urfave.Context, f *stopwatchFlags) error {
	if err := noArguments(c); err != nil {
		return err
	}
	if f.outages < 0 || c.IsSet("outages") && f.outages == 0 {
		return usagef(c, "invalid --outages %d: must be at least 1", f.outages)
	}
	cfg, err := p.config(c, f.access)
	if err != nil {
		return err
	}
	cl, err := client.NewAPI(cfg)
	if err != nil {
		return asUsageError(c, err)
	}
	defer cl.Close()
	p.exitOnClosedPipe()
	report := p.printGap
	if f.json {
		report = func(g stopwatch.Gap) error { return p.printJSON(g) }
	}
	w, err := stopwatch.New(c.Context, cl, stopwatch.Config{
		Client: cfg, HeartbeatTimeout: f.heartbeatTimeout.duration(),
		Outages: f.outages, Duration: f.limit.duration(), Report: report,
	})
	if err != nil {
		return err
	}
	err = markStopped(c.Context, w.Run(c.Context))
	if !w.Started() {
		return err
	}
	print := p.printSummary
	if f.json {
		print = func(s stopwatch.Summary) error { return p.printJSON(s) }
	}
	return errors.Join(err, print(w.Summary(time.Now())))
}

func (p *program) printGap(g stopwatch.Gap) error {
	var err error
	switch g.Event {
	case stopwatch.Ready:
		_, err = plain.Fprintf(p.stdout, "%s leads in term %d. Stop or kill it now to measure the gap.\n", g.Leader, g.Term)
	case stopwatch.Stall:
		_, err = plain.Fprintf(p.stdout, "%-8s  %5.0f ms  %s still leads in term %d\n", g.Event, g.GapMillis, g.Leader, g.Term)
	default:
		note := ""
		if g.Fast {
			note = " (fast failover)"
		}
		_, err = plain.Fprintf(p.stdout, "%-8s  %5.0f ms  from %s in term %d to %s in term %d%s\n",
			g.Event, g.GapMillis, g.Before, g.TermBefore, g.Leader, g.Term, note)
	}
	return err
}

func (p *program) printSummary(s stopwatch.Summary) error {
	t := newTable(p.stdout)
	t.row("outages", number(s.Outages))
	if s.Stalls > 0 {
		t.row("stalls", number(s.Stalls))
	}
	if s.Unended > 0 {
		t.row("unended", fmt.Sprintf("no request has been served for %.0f ms", s.Unended))
	}
	if s.Outages > 0 {
		t.row("median", fmt.Sprintf("%.0f ms", s.Median))
		t.row("range", fmt.Sprintf("%.0f to %.0f ms", s.Min, s.Max))
	}
	if s.Fast > 0 {
		t.row("fast", fmt.Sprintf("%d ended by fast failover, median %.0f ms", s.Fast, s.FastMedian))
	}
	if s.TimersMedian > 0 {
		t.row("timers", fmt.Sprintf("%d ended by Raft's timers, median %.0f ms", s.Outages-s.Fast, s.TimersMedian))
	}
	if allFast := s.Fast > 0 && s.Fast == s.Outages; s.ExpectedMedian > 0 && !allFast {
		t.row("expected", fmt.Sprintf("median %.0f ms, 90%% of outages from %.0f to %.0f ms", s.ExpectedMedian, s.ExpectedLow, s.ExpectedHigh))
	}
	within := "no outage took longer"
	if s.Beyond > 0 {
		within = fmt.Sprintf("%d took longer", s.Beyond)
	}
	t.row("bound", fmt.Sprintf("%d ms, %s", s.Bound, within))
	if err := t.flush(); err != nil || len(s.Bars) == 0 {
		return err
	}
	return p.printBars(s.Bars)
}

// printBars draws the measured and the expected histogram side by side, on the same scale.
func (p *program) printBars(bars []stopwatch.Bar) error {
	const longest = 30 // characters
	most := 0.0
	for _, b := range bars {
		most = max(most, float64(b.Measured), b.Expected)
	}
	draw := func(n float64) string { return strings.Repeat("█", int(n/most*longest+0.5)) }
	t := newTable(p.stdout)
	t.row("")
	t.row("ms", "", "measured", "", "expected")
	for _, b := range bars {
		t.row(fmt.Sprintf("%4d to %4d", b.From, b.To),
			number(b.Measured), draw(float64(b.Measured)),
			fmt.Sprintf("%.1f", b.Expected), draw(b.Expected))
	}
	return t.flush()
}
