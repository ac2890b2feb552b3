package cluster_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

func write(register, value string, token uint64, guard string) lease.Write {
	return lease.Write{Register: register, Value: value, Token: token, Lease: guard}
}

// mustWrite fails the test if the write is not accepted.
func mustWrite(t *testing.T, n *cluster.Node, c lease.Write) lease.Result {
	t.Helper()
	out, err := n.Write(ctx, c)
	if err != nil {
		t.Fatalf("write %+v: %v", c, err)
	}
	return out.Result
}

// A former holder cannot write to a register. A write that names its lease as a guard is refused as
// soon as the grant has ended. A write with only a token is refused once the next holder has
// written.
func TestNode_Write_RefusesTheReplacedHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		old := mustAcquire(t, n, acquire("jobs/a", "old", "1", time.Minute))
		mustWrite(t, n, write("config", "by old", old.Token, "jobs/a"))
		mustRelease(t, n, "jobs/a", old)

		// The register has seen no higher token yet, so only the guard can refuse this write.
		_, err := n.Write(ctx, write("config", "too late", old.Token, "jobs/a"))
		var refused *cluster.Refusal
		if !errors.Is(err, lease.ErrNotLive) || !errors.As(err, &refused) {
			t.Fatalf("a write guarded by a released lease returned %v, want ErrNotLive", err)
		}
		if ended := refused.Result.Ended; ended == nil || ended.Token != old.Token || ended.How != lease.Released {
			t.Errorf("the refusal names %+v, want the end of token %d", ended, old.Token)
		}

		next := mustAcquire(t, n, acquire("jobs/a", "next", "1", time.Minute))
		mustWrite(t, n, write("config", "by next", next.Token, ""))
		if _, err = n.Write(ctx, write("config", "too late", old.Token, "")); !errors.Is(err, lease.ErrStaleToken) {
			t.Errorf("a write with an older token returned %v, want ErrStaleToken", err)
		}
		mustWrite(t, n, lease.Write{Register: "config", Value: "by nobody", Unfenced: true})

		reg, read, err := n.Register(ctx, "config", cluster.Linearizable)
		if err != nil || reg == nil {
			t.Fatalf("reading the register returned %v, %v", reg, err)
		}
		var verdicts []lease.Verdict
		for _, w := range reg.Writes {
			verdicts = append(verdicts, w.Verdict)
		}
		want := []lease.Verdict{lease.Accepted, lease.NotLive, lease.Accepted, lease.StaleToken, lease.Accepted}
		if reg.Value != "by nobody" || reg.HighestToken != next.Token || reg.Accepted != 3 || reg.Refused != 2 || !slices.Equal(verdicts, want) {
			t.Errorf("the register is %+v, want the last value, token %d and the verdicts %v", reg, next.Token, want)
		}
		if read.Index < reg.Writes[4].Index || read.ClusterID == "" {
			t.Errorf("the read is %+v, want a cluster ID and an index of at least %d", read, reg.Writes[4].Index)
		}
		if got := n.Status().Registers; got != 1 {
			t.Errorf("the status counts %d registers, want 1", got)
		}
	})
}

// A register and its highest token survive a failover. A follower redirects writes and linearizable
// reads, but serves stale reads.
func TestNode_Register_AfterFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		first := c.Leader()
		mustWrite(t, first, write("config", "v", 3, ""))
		if reg, _, err := first.Register(ctx, "never/written", cluster.Linearizable); reg != nil || err != nil {
			t.Errorf("reading a register that was never written returned %+v, %v; want nil and no error", reg, err)
		}
		c.Crash(first.ID())
		second := c.Leader()
		if _, err := second.Write(ctx, write("config", "w", 2, "")); !errors.Is(err, lease.ErrStaleToken) {
			t.Errorf("a write with an older token at the new leader returned %v, want ErrStaleToken", err)
		}
		c.Start(first.ID())
		follower := c.Follower()
		c.Until("the follower knows the leader", func() bool { return follower.Ready() == nil })
		for _, call := range []func() error{
			func() error { _, err := follower.Write(ctx, write("config", "x", 3, "")); return err },
			func() error { _, _, err := follower.Register(ctx, "config", cluster.Linearizable); return err },
			func() error {
				_, err := follower.Revoke(ctx, lease.Revoke{Name: "a", Token: 1, Reason: "r"})
				return err
			},
		} {
			if err := call(); !isNotLeader(err) {
				t.Errorf("a follower returned %v, want NotLeader", err)
			}
		}
		c.Until("the follower has the register", func() bool {
			reg, read, err := follower.Register(ctx, "config", cluster.Stale)
			return err == nil && read.Consistency == cluster.Stale && reg != nil && reg.Value == "v" && reg.Refused == 1
		})
	})
}

// A write at an isolated leader has an unknown outcome. Once the node has noticed that it lacks a
// quorum, it refuses writes.
func TestNode_Write_WithoutQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		mustWrite(t, n, write("config", "v", 1, ""))
		c.Isolate(n.ID())
		begun := time.Now()
		if _, err := n.Write(ctx, write("config", "w", 2, "")); !isUnknown(err) {
			t.Errorf("a write at the isolated leader returned %v, want an unknown outcome", err)
		}
		if took := time.Since(begun); took > 2*time.Second {
			t.Errorf("the write took %v, want at most 2s", took)
		}
		c.Until("the node reports that it has no quorum", func() bool {
			_, err := n.Write(ctx, write("config", "w", 3, ""))
			return isUnavailable(err, cluster.NoQuorum)
		})
	})
}

// Registers are never deleted, so their number is limited. A write that would exceed the limit is
// refused without a log entry. Existing registers can still be written.
func TestNode_Write_TooManyRegisters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{Configure: func(cfg *cluster.Config) { cfg.MaxRegisters = 3 }})
		n := c.Leader()
		for i := range 3 {
			mustWrite(t, n, write(fmt.Sprint("r/", i), "v", 3, ""))
		}
		last := n.Status().LastIndex
		var limit *cluster.LimitError
		if _, err := n.Write(ctx, write("r/3", "v", 3, "")); !errors.As(err, &limit) || limit.Code != cluster.TooManyRegisters {
			t.Errorf("writing a fourth register returned %v, want too_many_registers", err)
		}
		if now := n.Status().LastIndex; now != last {
			t.Errorf("the refused write extended the log from index %d to %d", last, now)
		}
		mustWrite(t, n, write("r/2", "w", 3, ""))
		if _, err := n.Write(ctx, write("r/2", "w", 2, "")); !errors.Is(err, lease.ErrStaleToken) {
			t.Errorf("a stale write to an existing register returned %v, want ErrStaleToken", err)
		}
	})
}

func TestNode_Write_RefusedFirstWriteCreatesNoRegister(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		old := mustAcquire(t, n, acquire("a", "h", "1", time.Minute))
		mustRelease(t, n, "a", old)
		_, err := n.Write(ctx, write("new", "v", old.Token, "a"))
		refused, ok := errors.AsType[*cluster.Refusal](err)
		if !ok || !errors.Is(err, lease.ErrNotLive) || refused.Result.Ended == nil || refused.Result.Ended.Token != old.Token {
			t.Errorf("got %v, want a refusal that names the released grant", err)
		}
		if got := n.Status().Registers; got != 0 {
			t.Errorf("there are %d registers, want 0", got)
		}

		// A leader that is cut off cannot know whether its successor has granted the token.
		c.Isolate(n.ID())
		if _, err := n.Write(ctx, write("new", "v", old.Token+10, "a")); err == nil || errors.Is(err, lease.ErrNotLive) {
			t.Errorf("at an isolated leader: got %v, want no verdict", err)
		}
	})
}

// The node itself validates writes and revokes before it proposes them, and does not rely on its
// caller to do so.
func TestNode_Write_RefusesWhatMustNotGetIntoTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{})
		n := c.Leader()
		last := n.Status().LastIndex
		long := string(make([]byte, lease.MaxValueLen+1))
		for _, tt := range []struct {
			field string
			do    func() (cluster.Outcome, error)
		}{
			{"name", func() (cluster.Outcome, error) { return n.Write(ctx, write("", "v", 1, "")) }},
			{"value", func() (cluster.Outcome, error) { return n.Write(ctx, write("r", long, 1, "")) }},
			{"token", func() (cluster.Outcome, error) { return n.Write(ctx, write("r", "v", 0, "a")) }},
			{"lease", func() (cluster.Outcome, error) { return n.Write(ctx, write("r", "v", 1, "a//b")) }},
			{"name", func() (cluster.Outcome, error) { return n.Revoke(ctx, lease.Revoke{Name: "..", Token: 1, Reason: "r"}) }},
			{"reason", func() (cluster.Outcome, error) { return n.Revoke(ctx, lease.Revoke{Name: "a", Token: 1}) }},
		} {
			var wrong *lease.FieldError
			if _, err := tt.do(); !errors.As(err, &wrong) || wrong.Field != tt.field {
				t.Errorf("%s: got %v, want a FieldError", tt.field, err)
			}
		}
		if now := n.Status().LastIndex; now != last {
			t.Errorf("invalid requests extended the log from index %d to %d", last, now)
		}
	})
}

// writeResult is a write that was accepted or refused by the log entry at index.
type writeResult struct {
	lease.Write
	index    uint64
	accepted bool
}

// A register never accepts a token after it has accepted a higher token. Many clients write with
// random old and new tokens while leaders crash repeatedly. Some writes are guarded by a lease that
// is continually released and granted again.
func TestRegister_NeverAcceptsAnOlderToken_ThroughFailovers(t *testing.T) {
	writes, crashes := 4_000, 5
	if !testing.Short() && !raceDetector { // The full run takes half a minute, or several minutes with the race detector.
		writes, crashes = 100_000, 25
	}
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			cfg.SnapshotThreshold = 1 << 40 // The final check needs the whole log.
		}})
		c.DelayAll(time.Millisecond) // so that writes are in flight at each crash
		w := &registerWriters{left: int64(writes), registers: []string{"a", "b", "c"}}
		w.leader.Store(c.Leader())
		var writers sync.WaitGroup
		for i := range 64 {
			writers.Go(func() { w.run(rand.New(rand.NewPCG(uint64(i), 1))) })
		}
		writers.Go(w.changeHands)
		for i := range crashes {
			c.Until("more was written", func() bool {
				return atomic.LoadInt64(&w.left) <= int64(writes)*int64(crashes-i)/int64(crashes+1)
			})
			id := c.Leader().ID()
			c.Crash(id)
			w.leader.Store(c.Leader())
			c.Start(id)
		}
		writers.Wait()
		w.check(t, c.Leader())
		if w.unknown == 0 {
			t.Error("no write had an unknown outcome, so no crash interrupted a write")
		}
	})
}

type registerWriters struct {
	registers []string
	leader    atomic.Pointer[cluster.Node]
	guard     atomic.Uint64 // latest token of the lease "guard"
	left      int64         // writes that are still to be made

	mu      sync.Mutex // guards the fields below
	results []writeResult
	unknown int
}

func (w *registerWriters) run(random *rand.Rand) {
	for atomic.AddInt64(&w.left, -1) >= 0 {
		c := w.randomWrite(random)
		for !w.try(c) {
			time.Sleep(5 * time.Millisecond) // The write had no effect, so retry it.
		}
	}
}

// randomWrite returns a random write. The register "a" receives no token above the latest token of
// the lease "guard", because a higher token would make all guarded writes stale.
func (w *registerWriters) randomWrite(random *rand.Rand) lease.Write {
	latest := w.guard.Load()
	c := write("a", fmt.Sprint(random.Uint64()), 0, "")
	switch kind := random.IntN(10); {
	case kind == 0:
		c.Unfenced = true
	case kind < 4 && latest > 0:
		c.Token, c.Lease = latest, "guard"
	case kind == 4 && latest > 1:
		c.Token = latest - 1
	default:
		c.Register = w.registers[1+random.IntN(2)]
		c.Token = max(latest+uint64(random.IntN(50)), 50) - uint64(random.IntN(50))
	}
	return c
}

func (w *registerWriters) try(c lease.Write) (settled bool) {
	out, err := w.leader.Load().Write(ctx, c)
	var refused *cluster.Refusal
	w.mu.Lock()
	defer w.mu.Unlock()
	c.Unfenced = false // The log does not store this field.
	switch {
	case err == nil:
		w.results = append(w.results, writeResult{c, out.Result.Entry.Index, true})
	case errors.As(err, &refused):
		w.results = append(w.results, writeResult{c, refused.Result.Entry.Index, false})
	case isUnknown(err):
		w.unknown++
	default:
		return false
	}
	return true
}

// changeHands repeatedly acquires and releases the lease "guard", so that its token keeps
// increasing.
func (w *registerWriters) changeHands() {
	for i := 0; atomic.LoadInt64(&w.left) > 0; i++ {
		n := w.leader.Load()
		out, err := n.Acquire(ctx, acquire("guard", "h", fmt.Sprint(i), 300*time.Millisecond))
		if err == nil {
			w.guard.Store(out.Result.Lease.Grant.Token)
			time.Sleep(time.Millisecond)
			_, _ = n.Release(ctx, lease.Release{Name: "guard", Holder: "h", Token: out.Result.Lease.Grant.Token})
		}
		time.Sleep(time.Millisecond)
	}
}

// check replays the whole log on an independent model of the registers, and compares the model's
// verdicts with the responses that the writers received.
func (w *registerWriters) check(t *testing.T, n *cluster.Node) {
	t.Helper()
	reported := make(map[uint64]writeResult)
	for _, a := range w.results {
		if other, twice := reported[a.index]; twice {
			t.Fatalf("two writes report the same entry %d: %+v and %+v", a.index, a, other)
		}
		reported[a.index] = a
	}
	highest := make(map[string]uint64)
	live := uint64(0) // token of the lease "guard"
	var accepted, stale, notLive, terms int
	term := uint64(0)
	table := new(lease.Table) // used only to track the lease "guard"
	for e := range entries(t, n) {
		if e.Term != term {
			term = e.Term
			terms++
		}
		c, isWrite := e.Command.(lease.Write)
		if e.Command != nil && !isWrite {
			table.Apply(lease.Entry{Index: e.Index, Term: e.Term, At: e.At}, e.Command)
			live = 0
			if l := table.Get("guard"); l != nil {
				live = l.Grant.Token
			}
		}
		if !isWrite {
			continue
		}
		ok := true
		switch {
		case c.Token != 0 && c.Token < highest[c.Register]:
			ok = false
			stale++
		case c.Lease != "" && c.Token != live:
			ok = false
			notLive++
		default:
			accepted++
			highest[c.Register] = max(highest[c.Register], c.Token)
		}
		if a, known := reported[e.Index]; known && (a.accepted != ok || a.Write != c) {
			t.Fatalf("entry %d contains %+v and should be accepted: %v; but the writer received %+v", e.Index, c, ok, a)
		}
		delete(reported, e.Index)
	}
	if len(reported) > 0 {
		t.Errorf("%d writes received a response but are not in the log", len(reported))
	}
	for _, name := range w.registers {
		reg, _, err := n.Register(ctx, name, cluster.Linearizable)
		if err != nil || reg.HighestToken != highest[name] {
			t.Errorf("register %s: %+v, %v; want the highest token %d", name, reg, err, highest[name])
		}
	}
	t.Logf("%d writes accepted, %d refused as stale, %d as not live, %d unknown, in %d terms", accepted, stale, notLive, w.unknown, terms)
	if accepted == 0 || stale == 0 || notLive == 0 {
		t.Error("one of the three verdicts never occurred, so the test covers too little")
	}
}

// entries iterates over the log of a node.
func entries(t *testing.T, n *cluster.Node) func(func(cluster.LogEntry) bool) {
	return func(yield func(cluster.LogEntry) bool) {
		for from := uint64(1); ; {
			page, err := n.Log(from, 1000)
			if err != nil || page.First > 1 {
				t.Fatalf("reading the log from index %d returned the first index %d and the error %v; want the whole log", from, page.First, err)
			}
			if len(page.Entries) == 0 {
				return
			}
			for _, e := range page.Entries {
				if !yield(e) {
					return
				}
				from = e.Index + 1
			}
		}
	}
}
