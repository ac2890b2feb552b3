package cli

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	urfave "github.com/urfave/cli/v2"

	"leasehold/client"
	"leasehold/cluster"
	"leasehold/httpapi/wire"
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
		Category:  labs,
		Usage:     "measure how long nobody is served when the leader dies",
		UsageText: "leasehold stopwatch [--outages N] [--for 1m] [--heartbeat-timeout 500ms] [--json]",
		Description: "Sends the leader a request that needs a majority every 2 ms, and all other nodes too as soon as it stops serving.\n" +
			"Reports each gap between two successful responses. Killing the leader is up to you. A gap is\n" +
			"  an outage  if there is a new term after it: nobody led, and another node was elected. It is marked as a\n" +
			"             fast failover if the leader crashed and was replaced within the heartbeat timeout\n" +
			"  a stall    if the term is the same: the leader, its disk or this program was slow or paused\n" +
			"  a handover if there is a new term, but no crash and no time for a timer to expire: the leader transferred leadership\n" +
			"Within a term, gaps shorter than half the heartbeat timeout are not reported. The command ends after N outages, after\n" +
			"the time of --for, or when you stop it. It then compares the outages with a model of Raft's timers.",
		Flags: append([]urfave.Flag{
			&urfave.IntFlag{Name: "outages", Destination: &f.outages, DefaultText: "no end", Usage: "end after `N` outages"},
			&urfave.GenericFlag{Name: "for", Value: &f.limit, Usage: "end after `DURATION`"},
			&urfave.GenericFlag{Name: "heartbeat-timeout", Value: &f.heartbeatTimeout, Usage: "the `DURATION` that the nodes were started with"},
		}, f.flags()...),
		Action: func(c *urfave.Context) error { return p.stopwatch(c, f) },
	}
}

func (p *program) stopwatch(c *urfave.Context, f *stopwatchFlags) error {
	if err := noArguments(c); err != nil {
		return err
	}
	if f.outages < 0 || c.IsSet("outages") && f.outages == 0 {
		return usagef(c, "--outages %d is not 1 or more", f.outages)
	}
	cfg, err := p.config(c, f.access)
	if err != nil {
		return err
	}
	cl, err := client.NewAPI(cfg)
	if err != nil {
		return acceptable(c, err)
	}
	defer cl.Close()
	p.exitOnClosedPipe()
	// Once a leader serves, it knows the members; and a key has to be good for what they are asked.
	if _, err := cl.Renew(c.Context, neverGranted); !errors.Is(err, client.ErrLost) {
		return err
	}
	known, err := cl.Cluster(c.Context)
	if err != nil {
		return err
	}
	w := &stopwatch{flags: *f, config: cfg, members: known.Members, report: p.printGap}
	if f.json {
		w.report = func(g gap) error { return p.printJSON(g) }
	}
	err = w.run(c.Context)
	if w.last.term == 0 {
		return err // nothing was measured
	}
	print := p.printSummary
	if f.json {
		print = func(s summary) error { return p.printJSON(s) }
	}
	return errors.Join(err, print(w.summary(time.Now())))
}

// stopwatch measures the gaps in the service of a cluster.
type stopwatch struct {
	flags   stopwatchFlags
	config  client.Config // how to reach the nodes
	members []wire.Member
	report  func(gap) error // of what happens, at once
	// crashed reports whether a node has crashed since a time at which it was alive.
	crashed func(node string, alive time.Time) bool

	last       response        // zero before the first
	answers    int             // that came without a gap
	latencySum time.Duration   // by all of them together
	outages    []time.Duration // that Raft's timers ended
	fast       []time.Duration // outages that fast failover ended
	stalls     int
}

// run measures until there is enough. An end by the time or the number that was asked
// for is no error.
func (w *stopwatch) run(ctx context.Context) error {
	// The buffer lets the probes continue while the loop waits for a crash detector.
	served := make(chan response, 4*crashGrace/probeEvery)
	asking, stop := context.WithCancel(ctx)
	var probes sync.WaitGroup
	defer probes.Wait()
	defer stop()
	var latest atomic.Pointer[response]
	detectors := map[string]*crashDetector{}
	for _, m := range w.members {
		p := newProbe(w.config, m.Address, served, &latest)
		detectors[m.ID] = p.crash
		probes.Go(func() { p.run(asking) })
	}
	w.crashed = func(node string, alive time.Time) bool {
		d, known := detectors[node]
		return known && d.crashedSince(alive)
	}
	var enough <-chan time.Time
	if w.flags.limit > 0 {
		enough = time.After(w.flags.limit.duration())
	}
	for w.flags.outages == 0 || len(w.outages)+len(w.fast) < w.flags.outages {
		select {
		case s := <-served:
			if err := w.observe(s); err != nil {
				return err
			}
		case <-enough:
			return nil
		case <-ctx.Done():
			return &stoppedError{context.Cause(ctx)}
		}
	}
	return nil
}

// The events of a stopwatch.
const (
	gapReady    = "ready" // the first answer: from now on gaps are seen
	gapOutage   = "outage"
	gapStall    = "stall"
	gapHandover = "handover"
)

// gap is the time between two answers, and who led before and after it.
type gap struct {
	Event      string  `json:"event"`
	GapMillis  float64 `json:"gap_ms,omitempty"`
	Before     string  `json:"leader_before,omitempty"`
	TermBefore uint64  `json:"term_before,omitempty"`
	Leader     string  `json:"leader"`
	Term       uint64  `json:"term"`
	// Fast marks an outage that fast failover ended.
	Fast bool `json:"fast_failover,omitempty"`
}

// observe takes the next answer.
func (w *stopwatch) observe(s response) error {
	before := w.last
	if s.term < before.term || s.at.Before(before.at) {
		return nil // an old leader's answer, which has been on its way while the new one serves
	}
	w.last = s
	took := s.at.Sub(before.at)
	g := gap{
		GapMillis: inMillis(took), Before: before.node, TermBefore: before.term,
		Leader: s.node, Term: s.term,
	}
	heartbeat := w.flags.heartbeatTimeout.duration()
	switch long := took >= heartbeat/2; {
	case before.term == 0:
		return w.report(gap{Event: gapReady, Leader: s.node, Term: s.term})
	case s.term != before.term && took < heartbeat && w.crashed(before.node, before.at.Add(-before.took)):
		// No timer of Raft expires this soon.
		g.Event, g.Fast = gapOutage, true
		w.fast = append(w.fast, took)
	case long && s.term != before.term:
		g.Event = gapOutage
		w.outages = append(w.outages, took)
	case long:
		g.Event = gapStall
		w.stalls++
	case s.term != before.term:
		g.Event = gapHandover
	default:
		w.answers++
		w.latencySum += s.took
		return nil
	}
	return w.report(g)
}

func (p *program) printGap(g gap) error {
	var err error
	switch g.Event {
	case gapReady:
		_, err = fmt.Fprintf(p.stdout, "%s leads in term %d. Now stop it, and see.\n", g.Leader, g.Term)
	case gapStall:
		_, err = fmt.Fprintf(p.stdout, "%-8s  %5.0f ms  %s still leads in term %d\n", g.Event, g.GapMillis, g.Leader, g.Term)
	default:
		note := ""
		if g.Fast {
			note = " (fast failover)"
		}
		_, err = fmt.Fprintf(p.stdout, "%-8s  %5.0f ms  from %s in term %d to %s in term %d%s\n",
			g.Event, g.GapMillis, g.Before, g.TermBefore, g.Leader, g.Term, note)
	}
	return err
}
