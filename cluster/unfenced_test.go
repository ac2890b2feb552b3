package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

// forgetful returns a write to the register r that omits its token.
func forgetful() lease.Write { return write("r", "forgot", 0, "") }

func expectValue(t *testing.T, n *cluster.Node, want string) {
	t.Helper()
	reg, _, err := n.Register(ctx, "r", cluster.Linearizable)
	if err != nil || reg == nil || reg.Value != want {
		t.Errorf("reading the register returned %+v, %v; want the value %q", reg, err, want)
	}
}

func expectTokenRequired(t *testing.T, n *cluster.Node, when string) {
	t.Helper()
	if _, err := n.Write(ctx, forgetful()); !errors.Is(err, lease.ErrTokenRequired) {
		t.Errorf("%s, a write without a token returned %v, want ErrTokenRequired", when, err)
	}
}

// startWrite returns once the write has got as far as it can without time passing.
func startWrite(ctx context.Context, n *cluster.Node, c lease.Write) <-chan error {
	done := make(chan error, 1)
	go func() {
		_, err := n.Write(ctx, c)
		done <- err
	}()
	synctest.Wait()
	return done
}

func TestNode_Write_FencedRegisterRequiresAToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		mustWrite(t, n, forgetful())
		mustWrite(t, n, forgetful())
		mustWrite(t, n, write("r", "fenced", 2, ""))
		last := n.Status().LastIndex
		expectTokenRequired(t, n, "after a token")
		if now := n.Status().LastIndex; now != last {
			t.Errorf("the refused write extended the log from index %d to %d", last, now)
		}
		expectValue(t, n, "fenced")

		r := mustWrite(t, n, lease.Write{Register: "r", Value: "on purpose", Unfenced: true})
		if r.Register.HighestToken != 2 {
			t.Errorf("an unfenced write changed the highest token from 2 to %d", r.Register.HighestToken)
		}
		expectTokenRequired(t, n, "after an unfenced write")

		c.Crash(n.ID())
		expectTokenRequired(t, c.Leader(), "after a failover")
		for _, id := range c.Running() {
			if err := c.Node(id).Raft().Snapshot().Error(); err != nil {
				t.Fatal(err)
			}
		}
		for _, id := range c.Running() {
			c.Crash(id)
			c.Start(id)
		}
		expectTokenRequired(t, c.Leader(), "after a restart from a snapshot")
		expectValue(t, c.Leader(), "on purpose")
	})
}

// The register's first token has not been applied when the write without a token arrives, and the
// client that sent the token has stopped waiting.
func TestNode_Write_WithoutToken_BehindTheFirstToken(t *testing.T) {
	for name, isQueued := range map[string]bool{"in the previous batch": false, "in the queue": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.New(t, 3, clustertest.Options{})
				n := c.Leader()
				c.DelayAll(7 * time.Millisecond)
				if isQueued {
					startWrite(ctx, n, write("other", "occupies the proposer", 0, ""))
				}
				impatient, disconnect := context.WithCancel(ctx)
				fenced := startWrite(impatient, n, write("r", "fenced", 1, ""))
				disconnect()
				if err := <-fenced; !isUnknown(err) || n.Status().Registers != 0 {
					t.Fatalf("the write with a token returned %v, want it to be in flight still", err)
				}
				expectTokenRequired(t, n, "behind the first token")
				expectValue(t, n, "fenced")
			})
		})
	}
}

// Within a batch, only a token that is accepted fences the register, and only for later writes.
func TestNode_Write_WithoutToken_InTheBatchOfTheFirstToken(t *testing.T) {
	for _, tt := range []struct {
		name  string
		batch func(token uint64) []lease.Command
		want  []error
		value string
	}{
		{"token accepted", func(token uint64) []lease.Command {
			return []lease.Command{forgetful(), write("r", "fenced", token, "a"), forgetful(), write("other", "v", 0, "")}
		}, []error{nil, nil, lease.ErrTokenRequired, nil}, "fenced"},
		{"token refused", func(token uint64) []lease.Command {
			return []lease.Command{lease.Release{Name: "a", Holder: "h", Token: token}, write("r", "fenced", token, "a"), forgetful()}
		}, []error{nil, lease.ErrNotLive, nil}, "forgot"},
		{"token granted in the same batch", func(token uint64) []lease.Command {
			return []lease.Command{acquire("b", "h", "2", time.Hour), write("r", "fenced", token+1, "b"), forgetful()}
		}, []error{nil, nil, lease.ErrTokenRequired}, "fenced"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := clustertest.New(t, 3, clustertest.Options{}).Leader()
				g := mustAcquire(t, n, acquire("a", "h", "1", time.Hour))
				answers, err := n.Batch(ctx, tt.batch(g.Token))
				if err != nil {
					t.Fatal(err)
				}
				for i, want := range tt.want {
					if !errors.Is(answers[i].Err, want) {
						t.Errorf("command %d returned %v, want %v", i, answers[i].Err, want)
					}
				}
				expectValue(t, n, tt.value)
			})
		})
	}
}

// The leader crashes after its followers have stored the first token, and before they know that the
// entry is committed.
func TestNode_Write_WithoutToken_FirstTokenIsInTheLogOfTheNextLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		c.DelayAll(7 * time.Millisecond)
		index := n.Status().LastIndex + 1
		startWrite(ctx, n, write("r", "fenced", 1, ""))
		for _, id := range others(c, n.ID()) {
			for deadline := time.Now().Add(time.Second); c.Node(id).Status().LastIndex < index; time.Sleep(time.Millisecond) {
				if time.Now().After(deadline) {
					t.Fatalf("%s has not stored entry %d", id, index)
				}
			}
			if c.Node(id).Status().Registers != 0 {
				t.Fatalf("%s has applied the write already", id)
			}
		}
		c.Crash(n.ID())
		expectTokenRequired(t, c.Leader(), "at the next leader")
		expectValue(t, c.Leader(), "fenced")
	})
}

// A token that is never committed causes no refusal.
func TestNode_Write_WithoutToken_FirstTokenIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		c.Isolate(n.ID())
		answers, err := n.Batch(ctx, []lease.Command{write("r", "fenced", 1, ""), forgetful()})
		if err != nil || !isUnknown(answers[0].Err) {
			t.Fatalf("the batch returned %+v, %v; want an unknown outcome of its first write", answers, err)
		}
		if err := answers[1].Err; err == nil || errors.Is(err, lease.ErrTokenRequired) {
			t.Errorf("the write without a token returned %v at an isolated leader, want no verdict", err)
		}
		mustWrite(t, c.Leader(others(c, n.ID())...), forgetful())
		c.Heal()
	})
}

// Each write without a token follows another write. That costs an additional commit only if the
// other write may be the first token of the same register.
func TestNode_Write_WithoutToken_SharesACommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const flush = 20 * time.Millisecond
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		old := mustAcquire(t, n, acquire("a", "h", "1", time.Hour))
		mustRelease(t, n, "a", old)
		mustWrite(t, n, write("fenced", "v", 1, ""))
		var commands []lease.Command
		for range 50 {
			commands = append(commands, write("fenced", "v", 1, ""), write("fenced", "v", 0, ""), write("r", "late", old.Token, "a"), forgetful())
			commands = append(commands, write("r", "of another cluster", 1<<40, "a"), forgetful())
		}
		slowDisks(c, flush, c.Running()...)
		begun := time.Now()
		answers, err := n.Batch(ctx, commands)
		if err != nil || answers[len(answers)-1].Err != nil {
			t.Fatalf("the batch returned %v, or its last write failed", err)
		}
		if took := time.Since(begun); took > 10*flush {
			t.Errorf("the batch took %v, want a few flushes of %v", took, flush)
		}
	})
}

// Splitting a batch at each of these writes would make a concurrent renewal time out.
func TestNode_Write_WithoutToken_ManyRaces_DoNotDelayRenewals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		job := mustAcquire(t, n, acquire("job", "h", "1", time.Hour))
		var commands []lease.Command
		for i := range 128 {
			commands = append(commands, write(fmt.Sprint(i), "fenced", 1, ""), write(fmt.Sprint(i), "forgot", 0, ""))
		}
		slowDisks(c, 20*time.Millisecond, c.Running()...)
		go n.Batch(ctx, commands)
		time.Sleep(time.Millisecond)
		mustRenew(t, n, "job", job)
		for e := range entries(t, n) {
			if w, ok := e.Command.(lease.Write); ok && w.Token == 0 {
				t.Fatalf("entry %d is %+v, which follows a token", e.Index, w)
			}
		}
	})
}

func TestRestore_OnlyFencedRegistersRequireAToken(t *testing.T) {
	p := newRestoreModel(t, 1)
	p.apply(write("fenced", "v", 1, ""))
	p.apply(write("plain", "v", 0, ""))
	p.backUp()
	p.restore()
	if err := p.table.RequireToken(write("fenced", "w", 0, "")); !errors.Is(err, lease.ErrTokenRequired) {
		t.Errorf("a write without a token to the fenced register got %v, want ErrTokenRequired", err)
	}
	if err := p.table.RequireToken(write("plain", "w", 0, "")); err != nil {
		t.Errorf("a write without a token to a register that never had a token got %v, want no error", err)
	}
}

// Each register accepts its first token after the backup, so the backup does not show that it is fenced.
func TestRestore_EveryRegisterRefusesEarlierTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		mustWrite(t, n, write("r", "seed", 0, ""))
		backup := backupOf(t, n)
		old := mustAcquire(t, n, acquire("a", "h", "1", time.Hour))
		for _, id := range c.Running() {
			c.Crash(id)
		}

		n = servingStranger(t, c, "n9", "n9:8000", restoreBackup(t, backup(), "n9", "n9:8000"))
		for _, name := range []string{"r", "missing"} {
			if _, err := n.Write(ctx, write(name, "old", old.Token, "")); !errors.Is(err, cluster.ErrEarlierLife) {
				t.Errorf("a write to %s with a token from before the restore returned %v, want ErrEarlierLife", name, err)
			}
		}
		expectValue(t, n, "seed")
		mustWrite(t, n, forgetful())
		mustWrite(t, n, write("r", "new", mustAcquire(t, n, acquire("a", "h", "2", time.Hour)).Token, ""))
	})
}
