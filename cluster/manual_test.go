package cluster_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/faults"
)

// manualCluster drives five nodes in manual mode. It pauses after every step, as a student does.
type manualCluster struct {
	*clustertest.Cluster
	t     *testing.T
	pause time.Duration
}

const allFive = "n1 n2 n3 n4 n5"

// inManualMode runs a test twice: with short pauses, and with pauses that exceed every timeout of a node.
func inManualMode(t *testing.T, test func(*testing.T, manualCluster)) {
	for _, pause := range []time.Duration{500 * time.Millisecond, 20 * time.Second} {
		t.Run(fmt.Sprint("pauses of ", pause), func(t *testing.T) {
			if pause > time.Second && testing.Short() {
				t.Skip("idle nodes take long to simulate; make check runs it")
			}
			synctest.Test(t, func(t *testing.T) {
				configure := func(cfg *cluster.Config) { cfg.Manual, cfg.Trace = true, true }
				c := manualCluster{clustertest.New(t, 5, clustertest.Options{Lab: true, Configure: configure}), t, pause}
				c.expect(role, allFive, "follower 1")
				test(t, c)
			})
		})
	}
}

// role returns a node's role and term. Like commitIndex, tokenOfDB and terms, it can be passed to
// expect.
func role(n *cluster.Node) string { s := n.Status(); return fmt.Sprint(s.Role, " ", s.Term) }

func commitIndex(n *cluster.Node) string { return fmt.Sprint(n.Status().CommitIndex) }

func tokenOfDB(n *cluster.Node) string { return fmt.Sprint(token(n, "db")) }

// terms returns the term of each entry in a node's log.
func terms(n *cluster.Node) string {
	page, err := n.Log(1, 100)
	if err != nil {
		return err.Error()
	}
	var terms []string
	for _, e := range page.Entries {
		terms = append(terms, fmt.Sprint(e.Term))
	}
	return strings.Join(terms, " ")
}

// expect waits until fact returns want for each node in a space-separated list.
func (c manualCluster) expect(fact func(*cluster.Node) string, nodes, want string) {
	c.t.Helper()
	for id := range strings.FieldsSeq(nodes) {
		c.Until(fmt.Sprintf("%s has %q", id, want), func() bool { return fact(c.Node(id)) == want })
	}
}

func (c manualCluster) sleep() { time.Sleep(c.pause) }

func (c manualCluster) timeout(id string) {
	c.t.Helper()
	if _, err := c.Node(id).Manual().Timeout(ctx); err != nil {
		c.t.Fatal(err)
	}
	c.sleep()
}

func (c manualCluster) inject(id string, f faults.Fault) {
	c.t.Helper()
	f.DurationMillis = faults.DurationLimit.Milliseconds()
	injectFault(c.t, c.Cluster, id, f)
}

// limit keeps a node from sending entries above an index to the given peers, or to all peers if none
// are given.
func (c manualCluster) limit(id string, index int64, peers ...string) {
	c.inject(id, faults.Fault{Kind: faults.EntryLimit, Index: index, Peers: peers})
}

// partition cuts the links between two sides.
func (c manualCluster) partition(left, right string) {
	for _, sides := range [][2]string{{left, right}, {right, left}} {
		for id := range strings.FieldsSeq(sides[0]) {
			c.inject(id, faults.Fault{Kind: faults.Cut, Peers: strings.Fields(sides[1])})
		}
	}
	c.sleep()
}

func (c manualCluster) heal() {
	for _, id := range c.Running() {
		c.Lab(id).HealAll()
	}
	c.sleep()
}

func (c manualCluster) restart(id string) {
	c.Start(id)
	c.Until(id+" has started", func() bool { return c.Node(id).Status().Role == cluster.Follower })
	c.sleep()
}

// electN1 makes n1 the leader of term 2. Its log has the configuration, a no-op and a lead entry.
func (c manualCluster) electN1() {
	c.timeout("n1")
	c.expect(commitIndex, allFive, "3")
}

// acquireUncommitted sends n1 an acquire that n1 appends to its log but cannot commit.
func (c manualCluster) acquireUncommitted(name string) {
	c.t.Helper()
	if _, err := c.Node("n1").Acquire(ctx, acquire(name, "alice", name, time.Hour)); !isUnknown(err) {
		c.t.Fatalf("the acquire returned %v, want an unknown outcome", err)
	}
}

func TestNotServing_InManualMode(t *testing.T) {
	inManualMode(t, func(t *testing.T, c manualCluster) {
		c.Crash("n5")
		time.Sleep(2 * time.Second)
		const want = "n1 knows no leader and cannot reach n5; unless another node still leads, time out a node"
		if _, _, err := c.Node("n1").Lease(ctx, "job", cluster.Linearizable); !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("a read returned %q, want %q", err, want)
		}
		c.timeout("n1")
	})
}

func TestManual_SplitVote(t *testing.T) {
	inManualMode(t, func(t *testing.T, c manualCluster) {
		c.partition("n1 n2", "n3 n4 n5")
		c.partition("n5", "n3 n4")
		for _, id := range []string{"n1", "n3", "n5"} {
			c.timeout(id)
		}
		c.expect(role, "n2 n4", "follower 2")
		c.heal()
		c.expect(role, "n1 n3 n5", "candidate 2")
		c.timeout("n3")
		c.expect(terms, allFive, "1 3 3")
	})
}

func TestManual_ACandidateFollowsTheWinnerOfItsTerm(t *testing.T) {
	inManualMode(t, func(t *testing.T, c manualCluster) {
		c.partition("n5", "n1 n2 n3 n4")
		c.timeout("n5")
		c.timeout("n1")
		c.heal()
		c.expect(role, "n5", "follower 2")
		c.expect(terms, allFive, "1 2 2")
	})
}

func TestManual_AStaleCandidateDeposesTheLeaderButCannotWin(t *testing.T) {
	inManualMode(t, func(t *testing.T, c manualCluster) {
		c.electN1()
		c.partition("n5", "n1 n2 n3 n4")
		mustAcquire(t, c.Node("n1"), acquire("db", "alice", "1", time.Hour))
		c.expect(terms, "n2 n3 n4", "1 2 2 2")
		c.timeout("n5")
		c.heal()
		c.expect(role, "n1 n2 n3 n4", "follower 3")
		c.expect(role, "n5", "candidate 3")
		c.timeout("n2")
		c.expect(terms, allFive, "1 2 2 2 4 4")
	})
}

// The nodes get diverging logs, as in Figure 7 of the Raft paper, and the leader repairs them.
func TestManual_Figure7(t *testing.T) {
	inManualMode(t, func(t *testing.T, c manualCluster) {
		c.electN1()
		c.limit("n1", 3, "n5")
		mustAcquire(t, c.Node("n1"), acquire("a", "alice", "a", time.Hour))
		mustAcquire(t, c.Node("n1"), acquire("b", "alice", "b", time.Hour))
		c.limit("n1", 5, "n2", "n3", "n4")
		c.acquireUncommitted("c")
		c.limit("n2", 3)
		c.timeout("n2")
		c.limit("n3", 3)
		c.limit("n3", 7, "n4")
		c.timeout("n3")
		c.limit("n4", 3)
		c.partition("n3 n4 n5", "n1 n2")
		c.timeout("n4")
		c.expect(terms, "n1", "1 2 2 2 2 2")
		c.expect(terms, "n2", "1 2 2 2 2 3 3")
		c.expect(terms, "n3", "1 2 2 2 2 4 4")
		c.expect(terms, "n5", "1 2 2")
		c.heal()
		c.expect(terms, allFive, "1 2 2 2 2 4 4 5 5")
	})
}

// figure8 plays steps (a) to (c) of Figure 8 of the Raft paper. Entry 4, alice's acquire, is then on
// three nodes but not committed.
func (c manualCluster) figure8() {
	c.electN1()
	c.limit("n1", 3, "n3", "n4", "n5")
	c.acquireUncommitted("db")
	c.Crash("n1")
	c.limit("n5", 3)
	c.timeout("n5")
	c.expect(terms, "n5", "1 2 2 3 3")
	c.Crash("n5")
	c.restart("n1")
	c.limit("n1", 3)
	c.limit("n1", 4, "n2", "n3")
	c.timeout("n1") // n3 and n4 have already voted in term 3.
	c.timeout("n1")
	c.expect(terms, "n1", "1 2 2 2 4 4")
	c.expect(terms, "n2 n3", "1 2 2 2")
	c.expect(tokenOfDB, "n1 n2 n3", "0")
}

func TestManual_Figure8_AnEntryOnAMajorityIsOverwritten(t *testing.T) {
	inManualMode(t, func(t *testing.T, c manualCluster) {
		c.figure8()
		c.Crash("n1")
		c.restart("n5")
		c.timeout("n5")
		c.timeout("n5")
		c.restart("n1")
		c.expect(terms, allFive, "1 2 2 3 3 5 5")
		mustAcquire(t, c.Leader("n5"), acquire("db", "bob", "2", time.Hour))
		c.expect(tokenOfDB, allFive, "8")
	})
}

func TestManual_Figure8_AnEntryOfTheCurrentTermCommitsTheOldEntry(t *testing.T) {
	inManualMode(t, func(t *testing.T, c manualCluster) {
		c.figure8()
		c.limit("n1", 5, "n2", "n3")
		c.expect(commitIndex, "n1 n2 n3", "5")
		c.Crash("n1")
		c.restart("n5")
		c.timeout("n5")
		c.timeout("n5")
		c.expect(role, "n5", "candidate 5")
		c.timeout("n2")
		c.restart("n1")
		c.expect(terms, allFive, "1 2 2 2 4 6 6")
		c.expect(tokenOfDB, allFive, "4")
	})
}

func TestManual_ALimitHoldsBackASnapshot(t *testing.T) {
	inManualMode(t, func(t *testing.T, c manualCluster) {
		c.electN1()
		c.limit("n1", 3, "n5")
		mustAcquire(t, c.Node("n1"), acquire("db", "alice", "1", time.Hour))
		c.expect(tokenOfDB, "n2 n3 n4", "4")
		if index, err := c.Node("n1").Manual().Compact(ctx); index != 4 || err != nil {
			t.Fatalf("Compact returned %d and %v, want index 4", index, err)
		}
		c.sleep()
		c.expect(tokenOfDB, "n5", "0")
		c.heal()
		c.expect(tokenOfDB, "n5", "4")
		if index := c.Node("n5").Status().SnapshotIndex; index != 4 {
			t.Errorf("n5 has a snapshot up to index %d, want 4", index)
		}
	})
}

func TestManual_ALeaderThatHoldsBackASnapshotStillSendsHeartbeats(t *testing.T) {
	inManualMode(t, func(t *testing.T, c manualCluster) {
		c.electN1()
		c.limit("n1", 3, "n5")
		mustAcquire(t, c.Node("n1"), acquire("db", "alice", "1", time.Hour))
		if _, err := c.Node("n1").Manual().Compact(ctx); err != nil {
			t.Fatal(err)
		}
		c.sleep()
		c.Crash("n5")
		c.restart("n5")
		c.expect(func(n *cluster.Node) string { return n.Status().Leader.ID }, "n5", "n1")
		c.expect(terms, "n5", "1 2 2")
	})
}

func TestManual_AVoteCountsHoweverSlowItIs(t *testing.T) {
	inManualMode(t, func(t *testing.T, c manualCluster) {
		for _, id := range []string{"n2", "n3", "n4", "n5"} {
			c.inject(id, faults.Fault{Kind: faults.SlowFsync, DelayMillis: 2000})
		}
		c.timeout("n1")
		c.expect(role, "n1", "leader 2")
	})
}

func TestManual_AReplacedLeaderKeepsItsRoleButServesNothing(t *testing.T) {
	inManualMode(t, func(t *testing.T, c manualCluster) {
		c.electN1()
		c.partition("n1", "n2 n3 n4 n5")
		c.timeout("n2")
		mustAcquire(t, c.Leader("n2"), acquire("db", "bob", "1", time.Hour))
		c.expect(role, "n1", "leader 2")
		if _, _, err := c.Node("n1").Lease(ctx, "db", cluster.Linearizable); err == nil {
			t.Error("the replaced leader has served a read")
		}
		if _, err := c.Node("n1").Acquire(ctx, acquire("db", "alice", "2", time.Hour)); err == nil {
			t.Error("the replaced leader has granted the lease")
		}
		c.heal()
		c.expect(role, "n1", "follower 3")
	})
}

func TestManual_StoppingALeaderDoesNotReleaseHeldEntries(t *testing.T) {
	inManualMode(t, func(t *testing.T, c manualCluster) {
		c.electN1()
		c.limit("n1", 3)
		c.acquireUncommitted("db")
		c.Stop("n1")
		c.sleep()
		c.expect(terms, "n2 n3 n4 n5", "1 2 2")
		c.expect(role, "n2 n3 n4 n5", "follower 2")
		c.timeout("n2")
	})
}

func TestManual_DivergenceStopsANode(t *testing.T) {
	inManualMode(t, func(t *testing.T, c manualCluster) {
		c.electN1()
		mustAcquire(t, c.Node("n1"), acquire("db", "alice", "1", time.Hour))
		c.expect(tokenOfDB, allFive, "4")
		corrupt(c.Node("n3"))
		if err := awaitFailure(t, c.Node("n3")); !asError(err, new(*cluster.DivergedError)) {
			t.Errorf("n3 has stopped with %v, want a divergence", err)
		}
		c.Close("n3")
	})
}
