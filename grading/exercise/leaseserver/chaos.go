package leaseserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"leasehold/grading/exercise"
	"leasehold/internal/story"
	"leasehold/torture/check"
	"leasehold/torture/history"
)

// In the last stage the nodes hold their own elections. The experiment's goroutine injects the
// faults and is the only one that reports problems. Each client has a goroutine that only sends
// requests and records them. When all have stopped, torture/check examines the history.

const (
	chaosTimeout   = 500 * time.Millisecond // the election timeout
	requestTimeout = 1500 * time.Millisecond
	calm           = time.Second // the time between two faults
)

var chaosLeases = []string{"jobs", "mail"}

// chaos is the state of the last stage.
type chaos struct {
	*trial
	begun    time.Time
	recorder *history.Recorder
	stopping atomic.Bool
	grants   map[*node]*atomic.Int64 // number of grants that each node has acknowledged
	requests atomic.Int64
	refused  atomic.Pointer[reply] // the latest acquire that was refused
	faults   []event
}

// event is a line of a story that is put together afterwards.
type event struct {
	at        time.Duration
	who, text string
}

func checkChaos(ctx context.Context, job *exercise.Job) error {
	return experiment(runChaos).run(ctx, job, chaosTimeout)
}

func runChaos(t *trial) {
	c := &chaos{trial: t, begun: time.Now(), recorder: history.NewRecorder(nil), grants: make(map[*node]*atomic.Int64)}
	for _, n := range t.nodes {
		c.grants[n] = new(atomic.Int64)
	}
	var clients sync.WaitGroup
	for i, name := range []string{"alice", "bob", "carol", "dave"} {
		clients.Go(func() { c.contend(name, c.random(i+1)) })
	}
	for i, n := range t.nodes {
		clients.Go(func() { c.read(n, c.random(i+10)) })
	}
	t.tasks.Go(clients.Wait) // If the experiment ends early, the clients end with its context.

	faults := []func(*node){c.crash, c.pause, c.isolate}
	random := c.random(0)
	c.awaitGrant(nil)
	for _, i := range random.Perm(len(faults)) {
		t.sleepUntil(time.Now().Add(calm + between(random, 0, calm/2)))
		faults[i](c.currentLeader())
	}
	t.sleepUntil(time.Now().Add(calm))
	c.awaitGrant(nil)
	c.stopping.Store(true)
	clients.Wait()
	t.checkRunning()
	c.recorder.Add(history.End{At: time.Since(c.begun)})
	t.must(judge(c.recorder.History(), c.faults))
}

func (c *chaos) random(stream int) *rand.Rand {
	return rand.New(rand.NewPCG(c.job.Seed, uint64(stream)))
}

func between(random *rand.Rand, low, high time.Duration) time.Duration {
	return (low + time.Duration(random.Int64N(int64(high-low)))).Round(time.Millisecond)
}

func (c *chaos) currentLeader() (leader *node) {
	c.await("a node is the leader", func() bool {
		var highest uint64
		for _, n := range c.nodes {
			if s := c.stats(n); s.State == "Leader" && s.Term > highest {
				leader, highest = n, s.Term
			}
		}
		return leader != nil
	})
	return leader
}

// awaitGrant waits until a node other than faulty grants a lease. That proves that a fault has
// caused a failover, and that the cluster works afterwards.
func (c *chaos) awaitGrant(faulty *node) {
	count := func() (sum int64) {
		for n, grants := range c.grants {
			if n != faulty {
				sum += grants.Load()
			}
		}
		return sum
	}
	before := count()
	if c.within(patience, func() bool { return count() > before }) {
		return
	}
	c.notef("clients", "try to acquire %q and %q for %v, without success", chaosLeases[0], chaosLeases[1], patience)
	if r := c.refused.Load(); r != nil && r.node != faulty && time.Since(r.sent) < patience/2 {
		c.tell(*r)
		c.fail(ruleExpires, "All TTLs are below one second, and nobody renews, but the leases remain held.",
			"Either the leader has no timer for a grant, or something keeps restarting the timer, or Apply ignores the expiry.")
	}
	c.fail(ruleAPI, "A majority of the nodes is running, but acquires are neither granted nor refused.",
		"The leader is stuck, or never becomes ready. Look for a mutex that stays locked, or a goroutine that ends, when a proposal fails.")
}

func (c *chaos) noteFault(n *node, text string) {
	c.notef(n, "%s", text)
	c.faults = append(c.faults, event{time.Since(c.begun), n.name, text})
}

func (c *chaos) crash(n *node) {
	c.snapshot(n)
	c.kill(n)
	c.noteFault(n, "is the leader, takes a snapshot and is killed")
	c.awaitGrant(n)
	c.noteFault(n, "is started again")
	c.start(n)
}

func (c *chaos) pause(n *node) {
	n.process.Pause()
	c.noteFault(n, "is the leader and is paused")
	c.awaitGrant(n)
	c.noteFault(n, "continues")
	n.process.Resume()
}

func (c *chaos) isolate(n *node) {
	c.network.hold(touching(n))
	c.noteFault(n, "is the leader and is cut off from the other nodes")
	c.awaitGrant(n)
	c.noteFault(n, "is reachable again")
	c.network.heal()
}

// rest waits for a random time, and reports whether the client should continue.
func (c *chaos) rest(random *rand.Rand, longest time.Duration) bool {
	return !c.stopping.Load() && c.sleep(between(random, 0, longest))
}

// contend acquires leases and renews them, sometimes too late. It then releases them or lets them
// expire.
func (c *chaos) contend(holder string, random *rand.Rand) {
	target := c.nodes[0]
	call := func(q request) reply {
		r := c.call(target, q)
		if i := slices.IndexFunc(c.nodes, func(n *node) bool { return r.location == "http://"+n.http+q.path() }); i >= 0 {
			target = c.nodes[i]
			r = c.call(target, q)
		}
		if o := outcomeOf(r); o == history.Nothing || o == history.Unknown {
			target = c.nodes[random.IntN(len(c.nodes))]
		}
		return r
	}
	for c.rest(random, 100*time.Millisecond) {
		ttl := between(random, 200*time.Millisecond, 600*time.Millisecond)
		g := call(acquire(holder, chaosLeases[random.IntN(len(chaosLeases))], ttl))
		if outcomeOf(g) == history.Refused {
			c.refused.Store(&g)
		}
		if !g.ok() {
			continue
		}
		c.grants[g.node].Add(1)
		for range random.IntN(3) {
			if !c.rest(random, ttl*5/4) || !call(renew(g)).ok() {
				break
			}
		}
		if random.IntN(4) > 0 {
			call(release(g))
		}
	}
}

// read sends gets to one node, whether or not it is the leader.
func (c *chaos) read(n *node, random *rand.Rand) {
	for c.rest(random, 100*time.Millisecond) {
		c.call(n, get(chaosLeases[random.IntN(len(chaosLeases))]))
	}
}

// call sends a request and records it, unless it certainly had no effect.
func (c *chaos) call(n *node, q request) reply {
	r := c.send(n, q, requestTimeout)
	o := history.Operation{
		Client: q.Holder, Kind: q.kind, Name: q.Name, Token: q.Token, TTL: q.ttl(),
		Call: r.sent.Sub(c.begun), Return: r.received.Sub(c.begun), Outcome: outcomeOf(r), Code: r.Code,
		Answer: history.Answer{Node: n.name, State: r.State, Holder: r.Holder, Token: r.Token},
	}
	if q.kind != history.Get {
		o.Holder = q.Holder
	}
	if q.kind == history.Acquire {
		o.RequestID = fmt.Sprint(c.requests.Add(1)) // The checker tells acquires apart by their IDs.
	}
	if o.Outcome != history.Nothing {
		c.recorder.Add(o)
	}
	return r
}

func outcomeOf(r reply) history.Outcome {
	switch {
	case r.ok():
		return history.OK
	case r.status == http.StatusConflict, r.status == http.StatusGone:
		return history.Refused
	case r.status == http.StatusTemporaryRedirect, r.status == http.StatusServiceUnavailable, errors.Is(r.err, syscall.ECONNREFUSED):
		return history.Nothing
	}
	return history.Unknown
}

// properties lists the properties of torture/check that correspond to a rule. Those with the most
// specific explanations come first.
var properties = []struct {
	id     string
	rule   int
	advice string
}{
	{"P3", ruleTokens, "Compute the token inside Apply, and only from replicated state."},
	{"P4", ruleTokens, "Compute the token inside Apply, and only from replicated state."},
	{"P10", ruleCurrentToken, "Either a node responded from an outdated table, or the token is checked before the command is proposed instead of inside Apply."},
	{"P8", ruleNeverEarly, "Either Apply let an outdated command end or replace the grant, or a node responded from an outdated table."},
	{"P5b", ruleOneHolder, "Compare the responses with the API's table. If Apply follows that table, look for a decision that is made " +
		"outside Apply, and for a 307 or 503 after the command was proposed."},
}

// judge returns a failure that tells the story of the first violation in the history, or nil.
func judge(h *history.History, faults []event) error {
	params := check.DefaultParams()
	params.LinearizeTimeout = patience
	report := check.Check(h, params)
	for _, p := range properties {
		result := report.Of(p.id)
		if result.Status == check.Inconclusive {
			return exercise.Inconclusive(fmt.Sprintf("check that the history is %s: %s", result.Name, result.Note))
		}
		if len(result.Violations) == 0 {
			continue
		}
		v := result.Violations[0]
		rule := p.rule
		if n := len(v.Operations); n > 0 {
			// The last operation is the one that the others contradict. P5b covers every kind of request.
			kind := v.Operations[n-1].Kind
			if isStaleRead := kind == history.Get && rule != ruleNeverEarly; isStaleRead || p.id == "P5b" {
				rule = ruleOf(kind)
			}
		}
		return &exercise.Failure{
			Story: retell(v.Operations, faults), Rule: rule,
			Explanation: fmt.Sprintf("The responses contradict each other: %s. The timing of this stage varies, so the story may differ "+
				"in the next run.", v.What),
			Hint: p.advice,
		}
	}
	return nil
}

// retell returns the operations as a timeline, with the faults that happened among them or shortly
// before them.
func retell(operations []history.Operation, faults []event) (lines []string) {
	if len(operations) == 0 {
		return nil
	}
	var events []event
	first, last := operations[0].Call, operations[0].Return
	for _, o := range operations {
		first, last = min(first, o.Call), max(last, o.Return)
		q := request{kind: o.Kind, Name: o.Name, Token: o.Token, TTLMillis: o.TTL.Milliseconds()}
		r := reply{to: q, status: http.StatusOK, State: o.Answer.State, Holder: o.Answer.Holder, Token: o.Answer.Token}
		outcome := r.outcome()
		if o.Outcome != history.OK {
			outcome = fmt.Sprintf("%s (%s)", o.Outcome, cmp.Or(o.Code, "no response"))
		}
		events = append(events, event{o.Call, o.Client, fmt.Sprintf("%s → at %.2fs: %s", q.describe(o.Answer.Node), o.Return.Seconds(), outcome)})
	}
	for _, f := range faults {
		if f.at > first-2*calm && f.at < last {
			events = append(events, f)
		}
	}
	slices.SortStableFunc(events, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	for _, e := range events {
		lines = append(lines, fmt.Sprintf("%6.2fs  %-9s %s", e.at.Seconds(), e.who, story.OneLine(e.text)))
	}
	return lines
}
