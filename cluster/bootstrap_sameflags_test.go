package cluster_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
)

// withSameFlags prepares n1 to n5, which all have a --cluster list of n1 to n3, and a name in --join
// that resolves to the given hosts.
func withSameFlags(t *testing.T, hosts ...string) *clustertest.Cluster {
	names := &nameServer{all: hosts}
	c := clustertest.Prepare(t, 3, names.options(func(cfg *cluster.Config) {
		cfg.Founders, cfg.Join = nil, []string{"all:8000"}
		for _, id := range []string{"n1", "n2", "n3"} {
			cfg.Founders = append(cfg.Founders, cluster.Peer{ID: id, Address: clustertest.AddressOf(id)})
		}
	}))
	c.Add("n4")
	c.Add("n5")
	return c
}

func startAll(c *clustertest.Cluster, ids ...string) {
	for _, id := range ids {
		c.Start(id)
	}
}

// mustKeepWaiting checks that the nodes are still starting after three seconds, and that their
// status contains the given reason.
func mustKeepWaiting(t *testing.T, c *clustertest.Cluster, reason string, ids ...string) {
	t.Helper()
	time.Sleep(3 * time.Second)
	for _, id := range ids {
		if s := c.Node(id).Status(); s.Role != cluster.Starting || !strings.Contains(s.Waiting, reason) {
			t.Errorf("%s is %s and waits for %q; want it to wait for %q", id, s.Role, s.Waiting, reason)
		}
	}
}

const fiveVoters = "n1 voter, n2 voter, n3 voter, n4 voter, n5 voter"

func TestSameFlags_AdditionalNodesStartFirst_OnlyJoin(t *testing.T) {
	for name, hosts := range map[string][]string{
		"the name leads to all nodes":   {"n1", "n2", "n3", "n4", "n5"},
		"the name leads only to itself": {"n4"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := withSameFlags(t, hosts...)
				startAll(c, "n4", "n5", "n1", "n2")
				mustKeepWaiting(t, c, "is not in the --cluster list, so it can only join", "n4", "n5")
				mustKeepWaiting(t, c, "waiting for n3", "n1", "n2")
				c.Start("n3")
				untilMembers(c, fiveVoters)
			})
		})
	}
}

// n4 sees that all initial members are up and have no cluster, because they are waiting for n5. It
// must not form a cluster itself.
func TestSameFlags_AllInitialMembersRespond_AdditionalNodeFormsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withSameFlags(t, "n1", "n2", "n3", "n4", "n5")
		startAll(c, "n1", "n2", "n3", "n4", "n5")
		for _, id := range []string{"n1", "n2", "n3"} {
			c.Cut(id, "n5")
		}
		mustKeepWaiting(t, c, "", "n1", "n2", "n3", "n4")
		c.Heal()
		untilMembers(c, fiveVoters)
	})
}

func TestSameFlags_TwoDisksLost_NodesJoinAfterTheirRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withSameFlags(t, "n1", "n2", "n3", "n4", "n5")
		startAll(c, "n1", "n2", "n3", "n4", "n5")
		untilMembers(c, fiveVoters)
		transfer(t, c, "n2")
		for _, id := range []string{"n1", "n4"} {
			c.Crash(id)
			c.Wipe(id)
			c.Start(id)
		}
		mustKeepWaiting(t, c, "with another data directory", "n1", "n4")
		mustRemove(t, c.Leader(), "n1")
		mustRemove(t, c.Leader(), "n4")
		untilMembers(c, fiveVoters)
	})
}

// The initial members cannot reach n4 and n5, and only the name in --join shows that those nodes exist.
func TestSameFlags_AllInitialDisksLost_FormNoSecondCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withSameFlags(t, "n1", "n2", "n3", "n4", "n5")
		startAll(c, "n1", "n2", "n3", "n4", "n5")
		untilMembers(c, fiveVoters)
		c.Isolate("n4")
		c.Isolate("n5")
		initial := []string{"n1", "n2", "n3"}
		for _, id := range initial {
			c.Crash(id)
			c.Wipe(id)
		}
		startAll(c, initial...)
		mustKeepWaiting(t, c, "only if no other node has one already", initial...)
		c.Heal()
		mustKeepWaiting(t, c, "with another data directory", initial...)
		for _, id := range c.Running() { // The cluster has no quorum, so the final checks cannot run.
			c.Close(id)
		}
	})
}
