package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/transport"
)

// A node is removed before it has stored any log entry. It must not be able to rejoin through a
// newly elected leader that has not yet learned the committed members.
func TestJoin_RemovedBeforeElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := []string{"n1", "n2", "n3"}
		c := clustertest.New(t, len(first), clustertest.Options{})
		c.Add("n4")
		c.Disk("n4").Before = func(w clustertest.Write) error {
			if w == clustertest.WriteLog {
				return errNoPower
			}
			return nil
		}
		c.Start("n4")
		c.Until("n4 is a member", func() bool { return strings.Contains(suffrages(c.Leader(first...)), "n4") })
		time.Sleep(time.Second)
		c.Crash("n4")
		c.Disk("n4").Before = nil
		mustRemove(t, c.Leader(), "n4")

		for _, id := range first {
			c.Crash(id)
			c.Disk(id).Before = func(w clustertest.Write) error {
				if w == clustertest.WriteLog { // This delays the new leader's first commit.
					time.Sleep(200 * time.Millisecond)
				}
				return nil
			}
		}
		for _, id := range append(first, "n4") {
			c.Start(id)
		}
		if err := awaitFailure(t, c.Node("n4")); !asError(err, new(*cluster.RemovedError)) {
			t.Errorf("n4 stopped with %v, want a RemovedError", err)
		}
		c.Close("n4")
		untilMembers(c, "n1 voter, n2 voter, n3 voter")
	})
}

// A node is removed while it is down, and then all other members are replaced. It still learns of
// its removal from the new members, even if they reuse the IDs and addresses of the old members.
func TestJoin_AllOthersReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		transfer(t, c, "n1")
		c.Stop("n2")
		time.Sleep(2 * time.Second)
		mustRemove(t, c.Leader(), "n2")
		c.Add("n4")
		c.Start("n4")
		untilMembers(c, "n1 voter, n3 voter, n4 voter")
		for _, id := range []string{"n3", "n1"} {
			c.Stop(id)
			time.Sleep(2 * time.Second)
			mustRemove(t, c.Leader(), id)
			c.Wipe(id)
			c.Start(id)
			untilMembers(c, "n1 voter, n3 voter, n4 voter")
		}
		if err := startAndAwaitFailure(t, c, "n2"); !asError(err, new(*cluster.RemovedError)) {
			t.Errorf("n2 stopped with %v, want a RemovedError", err)
		}
	})
}

// movable starts a cluster in which the node id listens on the address that *at holds when that node
// starts.
func movable(t *testing.T, size int, id string, at *string) *clustertest.Cluster {
	var c *clustertest.Cluster
	c = clustertest.New(t, size, clustertest.Options{Configure: func(cfg *cluster.Config) {
		if cfg.ID == id && cfg.Address != *at {
			cfg.Address, cfg.Founders, cfg.Network = *at, nil, c.Net.Host(*at)
		}
	}})
	return c
}

func addressOf(n *cluster.Node, id string) string {
	all := n.Members().Members
	if i := slices.IndexFunc(all, func(m cluster.MemberStatus) bool { return m.ID == id }); i >= 0 {
		return all[i].Address
	}
	return ""
}

// If a voter moves to the address of a stopped nonvoter, the nonvoter is removed.
func TestJoin_MovedToSpare(t *testing.T) {
	for _, size := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			at := clustertest.AddressOf("n1")
			c := movable(t, size, "n1", &at)
			c.Leader()
			c.Add("n4")
			c.Start("n4")
			c.Until("n4 is a member", func() bool { return addressOf(c.Leader(), "n4") != "" })
			time.Sleep(time.Second)
			c.Stop("n4")
			c.Stop("n1")
			at = clustertest.AddressOf("n4")
			c.Start("n1")
			c.Until("n1 has the address of n4, and n4 is removed", func() bool { return addressOf(c.Leader(), "n1") == at && addressOf(c.Leader(), "n4") == "" })
		})
	}
}

// renamed is a network on which n1 can also be reached as otherName.
type renamed struct{ transport.Network }

const otherName = "n1.example:8000"

func (r renamed) Dial(ctx context.Context, address string) (net.Conn, error) {
	if address == otherName {
		address = clustertest.AddressOf("n1")
	}
	return r.Network.Dial(ctx, address)
}

// A node restarts with another host name, but its old name still leads to it. It must not mistake
// the node that responds at its old address for a copy of itself.
func TestJoin_AnotherNameOfTheSameMachine(t *testing.T) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				at := clustertest.AddressOf("n1")
				c := clustertest.New(t, size, clustertest.Options{Configure: func(cfg *cluster.Config) {
					cfg.Network = renamed{cfg.Network}
					if cfg.ID == "n1" && cfg.Address != at {
						cfg.Address, cfg.Bind, cfg.Founders = at, cfg.Address, nil
					}
				}})
				c.Leader()
				c.Stop("n1")
				at = otherName
				c.Start("n1")
				c.Until("the leader lists the new address of n1", func() bool { return addressOf(c.Leader(), "n1") == at })
			})
		})
	}
}

// A node that has joined, but crashed before it stored any log entry, can restart without --join
// because it has saved the addresses of the members.
func TestJoin_CrashBeforeFirstEntry_RestartsWithoutJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := true
		c := clustertest.New(t, 1, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if cfg.ID == "n2" && !first {
				cfg.Join = nil
			}
		}})
		c.Leader()
		c.Add("n2")
		c.Disk("n2").Before = func(w clustertest.Write) error {
			if w == clustertest.WriteLog {
				return errNoPower
			}
			return nil
		}
		_ = startAndAwaitFailure(t, c, "n2")
		if id := c.Disk("n2").Identity(); id.JoinedAt == 0 || id.Formed {
			t.Fatalf("n2 has the identity %+v, want a crash after the join and before its first entry", id)
		}
		c.Disk("n2").Before, first = nil, false
		n2 := c.Start("n2")
		c.Until("n2 is ready", func() bool { return n2.Ready() == nil })
	})
}

func TestJoin_ShortList_AdmitsNoOtherNodeAndCannotReturn(t *testing.T) {
	for size, listed := range map[int]string{1: "n1", 2: "n1 and n2"} {
		synctest.Test(t, func(t *testing.T) {
			hasList := true
			c := clustertest.New(t, size, clustertest.Options{Configure: func(cfg *cluster.Config) { cfg.OnlyFounders = hasList && cfg.ID != "n3" }})
			c.Leader()
			initial := c.Running()
			c.Add("n3")
			n3 := c.Start("n3")
			time.Sleep(5 * time.Second)
			if waiting := n3.Status().Waiting; len(c.Leader().Members().Members) != size || !strings.Contains(waiting, "restart "+listed+" without --cluster") {
				t.Fatalf("n3 waits for %q, and the members are %+v; want only %s, and the remedy", waiting, c.Leader().Members(), listed)
			}

			hasList = false
			for _, id := range initial {
				c.Stop(id)
				c.Start(id)
			}
			c.Until("n3 joins by itself", func() bool { return n3.Ready() == nil })

			c.Stop("n1")
			hasList = true
			if _, err := c.TryStart("n1"); !errors.Is(err, cluster.ErrOutgrown) || !strings.Contains(err.Error(), "without --cluster") {
				t.Fatalf("starting n1 with its old list returned %v, want ErrOutgrown and the remedy", err)
			}
			hasList = false
			c.Start("n1")
		})
	}
}

func TestJoin_ShortList_AdmitsAListedNodeAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 2, clustertest.Options{Configure: func(cfg *cluster.Config) { cfg.OnlyFounders = true }})
		transfer(t, c, "n1")
		mustRemove(t, c.Leader(), "n2")
		c.Close("n2")
		c.Wipe("n2")
		c.Start("n2")
		untilMembers(c, "n1 voter, n2 nonvoter")
	})
}
