package cluster_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
)

// isWiped reports whether a node is waiting to start because its disk was lost.
func isWiped(n *cluster.Node) bool {
	return n.Status().Role == cluster.Starting && strings.Contains(n.Status().Waiting, "with another data directory")
}

// awaitFailure waits until a node stops by itself, and returns the error that stopped it.
func awaitFailure(t *testing.T, n *cluster.Node) error {
	t.Helper()
	select {
	case <-n.Failed():
		return n.Err()
	case <-time.After(10 * time.Second):
		t.Fatalf("%s is still running after 10s, want it to stop; its status is %+v", n.ID(), n.Status())
		return nil
	}
}

// A cluster does not form until every initial member has started. Until then, each node reports
// which member it is waiting for.
func TestFormation_WaitsForAllInitialMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Prepare(t, 3, clustertest.Options{})
		c.Start("n1")
		c.Start("n3")
		time.Sleep(time.Minute)
		for _, id := range []string{"n1", "n3"} {
			s := c.Node(id).Status()
			if s.Role != cluster.Starting || s.Leader.ID != "" || !strings.Contains(s.Waiting, "n2 (n2:8000)") || strings.Contains(s.Waiting, id+" ") {
				t.Errorf("%s is %+v, want it to wait for n2", id, s)
			}
			if err := c.Node(id).Ready(); err == nil || err.Error() != s.Waiting {
				t.Errorf("Ready on %s returned %v, want the error %q", id, err, s.Waiting)
			}
			_, err := c.Node(id).Acquire(ctx, acquire("a", "h", "1", time.Second))
			if !isUnavailable(err, cluster.NoLeader) || !strings.Contains(err.Error(), "n2") {
				t.Errorf("an acquire on %s returned %v, want no_leader with a mention of n2", id, err)
			}
		}
		c.Start("n2")
		mustAcquire(t, c.Leader(), acquire("a", "h", "1", time.Minute))
		for _, id := range c.Running() {
			if s := c.Node(id).Status(); s.Waiting != "" || len(c.Disk(id).Identity().Founders) != 3 {
				t.Errorf("%s waits for %q and has the identity %+v; want no waiting and 3 initial members", id, s.Waiting, c.Disk(id).Identity())
			}
		}
	})
}

// An initial member responds to the others, but crashes before the cluster forms. It takes part in
// the cluster when it restarts.
func TestFormation_LateInitialMember_CatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Prepare(t, 3, clustertest.Options{})
		// n3 fails before it has saved the list of initial members.
		c.Disk("n3").Before = func(w clustertest.Write) error {
			if w == clustertest.WriteFounders {
				return errNoPower
			}
			return nil
		}
		for _, id := range []string{"n1", "n2", "n3"} {
			c.Start(id)
		}
		awaitFailure(t, c.Node("n3"))
		leader := c.Leader("n1", "n2") // n1 and n2 have already received a response from n3.
		c.Close("n3")
		g := mustAcquire(t, leader, acquire("a", "h", "1", time.Minute))
		time.Sleep(10 * time.Second)
		c.Disk("n3").Before = nil
		late := c.Start("n3")
		c.Until("n3 has caught up", func() bool { return token(late, "a") == g.Token })
		// n3 must count toward the majority when the leader crashes.
		for _, id := range []string{"n1", "n2"} {
			if c.Leader().ID() == id {
				c.Crash(id)
				break
			}
		}
		mustRenew(t, c.Leader(), "a", g)
	})
}

// Before the cluster has formed, a node's address may still change, for example to correct a typo.
// The cluster then forms with the new address.
func TestFormation_AddressChanged_BeforeItForms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		address := "elsewhere:8000"
		c := clustertest.Prepare(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			cfg.Founders = append([]cluster.Peer(nil), cfg.Founders...)
			cfg.Founders[2].Address = address
			if cfg.ID == "n3" {
				cfg.Address, cfg.Bind = address, clustertest.AddressOf("n3")
			}
		}})
		c.Start("n1")
		c.Start("n3")
		time.Sleep(time.Second)
		before := c.Disk("n3").Identity()
		c.Close("n1")
		c.Close("n3")
		address = clustertest.AddressOf("n3")
		for _, id := range []string{"n1", "n2", "n3"} {
			c.Start(id)
		}
		mustAcquire(t, c.Leader(), acquire("a", "h", "1", time.Minute))
		after := c.Disk("n3").Identity()
		if before.Address != "elsewhere:8000" || after.Address != address || after.Incarnation != before.Incarnation {
			t.Errorf("the identity of n3 changed from %+v to %+v, want the new address and the same incarnation", before, after)
		}
	})
}

// An initial member was down while the cluster formed, and returns with another address in its
// --cluster list. It refuses to start, but can still start later with the original address.
func TestFormation_LateInitialMember_WithChangedAddress_IsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		moved := false
		c := clustertest.Prepare(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if cfg.ID != "n3" && moved {
				cfg.Founders = nil // n1 and n2 have saved the list, so they need no --cluster.
			}
			if cfg.ID == "n3" && moved {
				cfg.Founders = append([]cluster.Peer(nil), cfg.Founders...)
				cfg.Address, cfg.Founders[2].Address = "moved:8000", "moved:8000"
				cfg.Bind = clustertest.AddressOf("n3")
			}
		}})
		c.Disk("n3").Before = func(w clustertest.Write) error {
			if w == clustertest.WriteFounders {
				return errNoPower
			}
			return nil
		}
		for _, id := range []string{"n1", "n2", "n3"} {
			c.Start(id)
		}
		awaitFailure(t, c.Node("n3"))
		g := mustAcquire(t, c.Leader("n1", "n2"), acquire("a", "h", "1", time.Hour))
		c.Close("n3")
		c.Disk("n3").Before = nil
		moved = true
		for _, id := range []string{"n1", "n2"} {
			c.Stop(id)
			c.Start(id)
			c.Leader("n1", "n2")
		}
		err := startAndAwaitFailure(t, c, "n3")
		for _, part := range []string{"the cluster was formed", "n3=n3:8000", "n3=moved:8000"} {
			if !strings.Contains(err.Error(), part) {
				t.Errorf("n3 stops with %q, want %q in it", err, part)
			}
		}
		if id := c.Disk("n3").Identity(); id.Formed {
			t.Errorf("n3 has saved that it belongs to the cluster, although it was refused: %+v", id)
		}
		moved = false
		late := c.Start("n3")
		c.Until("n3 has caught up", func() bool { return token(late, "a") == g.Token })
	})
}

// One or all initial members crash at each of the disk writes that form a cluster. The cluster still
// forms after they restart.
func TestFormation_CrashBetweenSteps(t *testing.T) {
	steps := []clustertest.Write{
		clustertest.WriteIncarnation, clustertest.WriteFounders, clustertest.WriteTerm,
		clustertest.WriteLog, clustertest.WriteFormed, clustertest.WriteClusterID,
	}
	for _, size := range []int{1, 3} {
		for _, step := range steps {
			for _, all := range []bool{false, true} {
				name := map[bool]string{false: "one", true: "all"}[all] + " of " + string(rune('0'+size)) + " before " + string(step)
				t.Run(name, func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { crashAt(t, size, step, all) })
				})
			}
		}
	}
}

var errNoPower = errors.New("the power is out")

func crashAt(t *testing.T, size int, step clustertest.Write, all bool) {
	c := clustertest.Prepare(t, size, clustertest.Options{})
	ids := []string{"n1", "n2", "n3"}[:size]
	crashing := ids[:1]
	if all {
		crashing = ids
	}
	reached := make(map[string]*atomic.Bool)
	for _, id := range crashing {
		dead := new(atomic.Bool)
		reached[id] = dead
		c.Disk(id).Before = func(w clustertest.Write) error {
			if dead.Load() || w == step {
				dead.Store(true) // All later writes fail too.
				return errNoPower
			}
			return nil
		}
	}
	for _, id := range ids {
		// An early write can fail while the node is still opening.
		if _, err := c.TryStart(id); err != nil && !errors.Is(err, errNoPower) {
			t.Fatalf("start %s: %v", id, err)
		}
	}
	time.Sleep(5 * time.Second)
	for _, id := range crashing {
		if !reached[id].Load() {
			t.Errorf("%s never reached the write that should fail, so the test checks nothing", id)
		}
		if c.Node(id) != nil {
			c.Crash(id)
		}
		c.Disk(id).Before = nil
	}
	for _, id := range crashing {
		c.Start(id)
	}
	leader := c.Leader()
	mustAcquire(t, leader, acquire("a", "h", "1", time.Minute))
	c.Until("every node has saved that the cluster has formed", func() bool {
		for _, id := range ids {
			if identity := c.Disk(id).Identity(); !identity.Formed || len(identity.Founders) != size {
				return false
			}
		}
		return true
	})
}

// An initial member that has lost its disk must not rejoin as if nothing had happened. It waits, and
// its status tells the operator to remove it.
func TestFormation_WipedInitialMember_Waits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		g := mustAcquire(t, c.Leader(), acquire("a", "h", "1", time.Hour))
		wiped := c.Leader().ID()
		c.Crash(wiped)
		c.Wipe(wiped)
		n := c.Start(wiped)
		time.Sleep(10 * time.Second)
		if s := n.Status(); !isWiped(n) || !strings.Contains(s.Waiting, "remove "+wiped) || s.Term != 0 {
			t.Errorf("the wiped node has the status %+v, want it to report the lost disk and to ask for its removal", s)
		}
		c.Close(wiped)
		mustRenew(t, c.Leader(), "a", g)
	})
}

// Two wiped initial members do not form a new cluster while the third is down. When the third
// returns, they learn from it that they have lost their disks.
func TestFormation_WipedMajority_FormsNoNewCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		mustAcquire(t, c.Leader(), acquire("a", "h", "1", time.Hour))
		for _, id := range []string{"n1", "n2", "n3"} {
			c.Crash(id)
		}
		c.Wipe("n1")
		c.Wipe("n2")
		c.Start("n1")
		c.Start("n2")
		time.Sleep(time.Minute)
		for _, id := range []string{"n1", "n2"} {
			if s := c.Node(id).Status(); s.Role != cluster.Starting || !strings.Contains(s.Waiting, "n3") {
				t.Errorf("%s: %+v, want it to wait for n3", id, s)
			}
		}
		c.Start("n3")
		for _, id := range []string{"n1", "n2"} {
			c.Until(id+" knows that its disk was lost", func() bool { return isWiped(c.Node(id)) })
			c.Close(id)
		}
		time.Sleep(10 * time.Second)
		if s := c.Node("n3").Status(); s.Role == cluster.Leader {
			t.Errorf("n3 is the leader without a majority: %+v", s)
		}
	})
}

// An initial member that was down while the cluster formed is still a voter if it restarts with
// --join instead of --cluster.
func TestFormation_LateInitialMember_WithJoin_IsAVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		late := false
		c := clustertest.Prepare(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if late {
				cfg.Founders, cfg.Join = nil, []string{clustertest.AddressOf("n1")}
			}
		}})
		c.Disk("n3").Before = func(w clustertest.Write) error {
			if w == clustertest.WriteFounders {
				return errNoPower
			}
			return nil
		}
		for _, id := range []string{"n1", "n2", "n3"} {
			c.Start(id)
		}
		awaitFailure(t, c.Node("n3"))
		c.Leader("n1", "n2")
		c.Close("n3")
		c.Disk("n3").Before, late = nil, true
		c.Start("n3")
		time.Sleep(2 * time.Second)
		transfer(t, c, "n3")
	})
}

// Two initial members lose their disks. One restarts with --cluster and the other with --join.
// Neither treats the other's flags as a conflict, and both wait to be removed.
func TestFormation_WipedNodesWithDifferentFlags_BothWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wiped := false
		c := clustertest.New(t, 5, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if wiped && cfg.ID == "n5" {
				cfg.Founders, cfg.Join = nil, []string{clustertest.AddressOf("n1")}
			}
		}})
		transfer(t, c, "n1")
		wiped = true
		for _, id := range []string{"n5", "n4"} {
			c.Crash(id)
			c.Wipe(id)
			c.Start(id)
		}
		time.Sleep(5 * time.Second)
		for _, id := range []string{"n4", "n5"} {
			if n := c.Node(id); n.Err() != nil || !isWiped(n) {
				t.Errorf("%s has the error %v and the status %+v, want it to wait because its disk was lost", id, n.Err(), n.Status())
			}
			c.Close(id)
		}
	})
}

// A node that has both --cluster and --join joins the existing cluster, although the other node in
// its --cluster list no longer exists.
func TestFormation_OtherInitialMembersGone_Joins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if cfg.ID == "n2" {
				cfg.Founders = []cluster.Peer{{ID: "n2", Address: cfg.Address}, {ID: "gone", Address: "gone:8000"}}
			}
		}})
		c.Add("n2")
		c.Start("n2")
		untilMembers(c, "n1 voter, n2 nonvoter")
	})
}

// The order of the nodes in --cluster does not matter.
func TestFormation_OrderOfTheList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			p := cfg.Founders
			if cfg.ID == "n2" {
				cfg.Founders = []cluster.Peer{p[2], p[0], p[1]}
			}
		}})
		mustAcquire(t, c.Leader(), acquire("a", "h", "1", time.Minute))
	})
}

// A node refuses to start on the disk of another node, and leaves that disk unchanged.
func TestOpen_DiskOfAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		c.Leader()
		c.Stop("n3")
		own := c.Disk("n3")
		c.Stop("n2")
		c.SetDisk("n3", c.Disk("n2"))
		before := c.Disk("n2").Identity()
		if _, err := c.TryStart("n3"); err == nil || !strings.HasPrefix(err.Error(), "the data belongs to node n2, but this node is n3") {
			t.Errorf("starting n3 on the disk of n2 returned %v, want an error that names both nodes", err)
		}
		if after := c.Disk("n2").Identity(); after.ID != before.ID || after.Incarnation != before.Incarnation {
			t.Errorf("the identity on the disk is %+v, want it to remain %+v", after, before)
		}
		c.Start("n2") // The disk still works for its owner.
		c.SetDisk("n3", own)
		c.Start("n3")
		c.Leader()
	})
}

// A disk that is open already is refused.
func TestOpen_DiskInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{})
		n := c.Leader()
		if _, err := c.TryStart("n1"); err == nil || !strings.Contains(err.Error(), "in use") {
			t.Errorf("a second start on the same disk returned %v, want an error that the disk is in use", err)
		}
		mustAcquire(t, n, acquire("a", "h", "1", time.Minute))
	})
}

// A node whose disk belongs to another cluster refuses to start when it reaches the running nodes,
// even though both clusters use the same node IDs and addresses.
func TestOpen_DiskOfAnotherCluster(t *testing.T) {
	var foreign *clustertest.Disk
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		c.Leader()
		c.Until("n3 knows the cluster", func() bool { return c.Disk("n3").Identity().ClusterID != "" })
		c.Stop("n3")
		foreign = c.Disk("n3")
	})
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		c.Leader()
		c.Until("n1 knows the cluster", func() bool { return c.Disk("n1").Identity().ClusterID != "" })
		c.Stop("n3")
		own := c.Disk("n3")
		c.SetDisk("n3", foreign)
		if n, err := c.TryStart("n3"); err == nil {
			t.Errorf("n3 started on the disk of another cluster: %+v", n.Status())
			c.Close("n3")
		} else if !strings.Contains(err.Error(), foreign.Identity().ClusterID) || !strings.Contains(err.Error(), own.Identity().ClusterID) {
			t.Errorf("the start failed with %q, want both cluster IDs in the error", err)
		}
		c.SetDisk("n3", own)
		c.Start("n3")
		c.Leader()
	})
}

// A member that still has its identity but has lost its log refuses to start.
func TestOpen_LogLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		c.Leader()
		c.Stop("n3")
		c.Disk("n3").LoseLog()
		if _, err := c.TryStart("n3"); err == nil || !strings.Contains(err.Error(), "its log is empty") {
			t.Errorf("the start without a log returned %v, want an error that the log is empty", err)
		}
	})
}

// A single node forms a cluster and serves requests. After a restart, it renews and expires its
// leases.
func TestFormation_SingleNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{})
		g := mustAcquire(t, c.Leader(), acquire("a", "h", "1", time.Second))
		if view, _, err := c.Leader().Lease(ctx, "a", cluster.Linearizable); err != nil || view.Lease.Grant.Token != g.Token {
			t.Errorf("the read returned %+v, %v; want token %d", view, err, g.Token)
		}
		c.Stop("n1")
		c.Start("n1")
		mustRenew(t, c.Leader(), "a", g)
		untilFree(t, c.Leader(), "a")
	})
}
