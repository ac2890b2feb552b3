package cluster_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
	"leasehold/transport"
)

const movedAddress = "moved:8000"

// copyable is a cluster whose node n1 has a real data directory, which a test can copy.
type copyable struct {
	*clustertest.Cluster
	t        *testing.T
	original string // the path of the directory
}

func newCopyable(t *testing.T, size int) *copyable {
	path := filepath.Join(t.TempDir(), "original")
	c := clustertest.New(t, size, clustertest.Options{Configure: func(cfg *cluster.Config) {
		if cfg.ID == "n1" {
			cfg.Disk = &cluster.Folder{Path: path, Logger: hclog.NewNullLogger()}
		}
	}})
	c.Leader()
	time.Sleep(time.Second)
	return &copyable{c, t, path}
}

// copy returns the path of a copy of n1's directory.
func (c *copyable) copy() string {
	path := filepath.Join(c.t.TempDir(), "copy")
	if err := os.CopyFS(path, os.DirFS(c.original)); err != nil {
		c.t.Fatal(err)
	}
	return path
}

// open starts n1 on a directory, at an address. The caller closes the node.
func (c *copyable) open(path, address string) (*cluster.Node, error) {
	cfg := cluster.DefaultConfig()
	cfg.ID, cfg.Address, cfg.Network = "n1", address, c.Net.Host(address)
	cfg.Disk = &cluster.Folder{Path: path, Logger: hclog.NewNullLogger()}
	return cluster.Open(cfg)
}

// serve starts n1 on a directory, and waits until it is ready.
func (c *copyable) serve(path, address string) *cluster.Node {
	c.t.Helper()
	n, err := c.open(path, address)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { n.Close() })
	c.Until("n1 is ready at "+address, func() bool { return n.Ready() == nil })
	return n
}

// expectStale starts n1 on a directory, and checks that it stops as a stale copy.
func (c *copyable) expectStale(path, address string) {
	c.t.Helper()
	n, err := c.open(path, address)
	if err == nil {
		defer n.Close()
		err = awaitFailure(c.t, n)
	}
	if !asError(err, new(*cluster.StaleError)) {
		c.t.Errorf("at %s the node stopped with %v, want a StaleError", address, err)
	}
}

// expectRemoved starts n1 on a directory, and checks that it stops as a removed member.
func (c *copyable) expectRemoved(path, address string) {
	c.t.Helper()
	n, err := c.open(path, address)
	if err == nil {
		defer n.Close()
		err = awaitFailure(c.t, n)
	}
	if !asError(err, new(*cluster.RemovedError)) {
		c.t.Errorf("at %s the node stops with %v, want a RemovedError", address, err)
	}
}

// After n1 has moved with a copy of its data directory, the original directory belongs to a removed
// member. A node on that directory stops, even while the moved node is down.
func TestMove_DirectoryLeftBehind_IsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCopyable(t, 3)
		c.Stop("n1")
		c.serve(c.copy(), movedAddress).Close()
		c.expectRemoved(c.original, clustertest.AddressOf("n1"))
		c.expectRemoved(c.original, movedAddress)
		if got := addressOf(c.Leader(), "n1"); got != movedAddress {
			t.Errorf("the leader lists n1 at %s, want %s", got, movedAddress)
		}
	})
}

// A copy from before a move lacks a grant that n1 and n2 have committed. It must not form a majority
// with n3, even at the address that the cluster has for n1.
func TestMove_CopyFromBeforeTheMove_DoesNotVote(t *testing.T) {
	for name, addresses := range map[string][]string{
		"one move":            {movedAddress},
		"a move and a return": {movedAddress, clustertest.AddressOf("n1")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCopyable(t, 3)
				n2 := transfer(t, c.Cluster, "n2")
				c.Stop("n1")
				stale := c.copy()
				n1 := c.serve(c.original, addresses[0])
				for _, address := range addresses[1:] {
					n1.Close()
					n1 = c.serve(c.original, address)
				}
				c.Crash("n3")
				grant := mustAcquire(t, n2, acquire("a", "first", "1", time.Hour))
				c.Crash("n2")
				n1.Close()

				n3 := c.Start("n3")
				copied, err := c.open(stale, addresses[len(addresses)-1])
				if err != nil {
					t.Fatal(err)
				}
				defer copied.Close()
				time.Sleep(10 * time.Second)
				for _, n := range []*cluster.Node{n3, copied} {
					if _, err := n.Acquire(ctx, acquire("a", "second", "2", time.Hour)); err == nil {
						t.Errorf("%s has granted the lease to a second holder", n.ID())
					}
				}
				c.Start("n2")
				mustRenew(t, c.Leader(), "a", grant)
			})
		})
	}
}

// A node that has moved is ready only after the promotions that follow its move have finished.
func TestMove_Ready_WaitsForThePromotion(t *testing.T) {
	for size, want := range map[int]int{3: 3, 4: 3, 5: 5} {
		synctest.Test(t, func(t *testing.T) {
			c := newCopyable(t, size)
			c.Stop("n1")
			if got := c.serve(c.original, movedAddress).Members().Voters; got != want {
				t.Errorf("a cluster of %d has %d voters after the move, want %d", size, got, want)
			}
		})
	}
}

func TestMove_WithASpare_SpareBecomesTheVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCopyable(t, 3)
		c.Add("n4")
		c.Start("n4")
		time.Sleep(10 * time.Second)
		c.Stop("n1")
		c.serve(c.original, movedAddress)
		untilMembers(c.Cluster, "n1 nonvoter, n2 voter, n3 voter, n4 voter")
	})
}

// Two copies of n1's directory start at different new addresses. The second must not replace the
// first, even while the first is still a nonvoter.
func TestMove_SecondCopy_IsStale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCopyable(t, 3)
		c.Stop("n1")
		first, err := c.open(c.copy(), movedAddress)
		if err != nil {
			t.Fatal(err)
		}
		defer first.Close()
		c.Until("the first copy runs", func() bool { return first.Status().Role != cluster.Starting })
		second, err := c.open(c.original, "third:8000")
		if err != nil {
			t.Fatal(err)
		}
		defer second.Close()
		if err := awaitFailure(t, second); !asError(err, new(*cluster.StaleError)) {
			t.Errorf("the second copy stopped with %v, want a StaleError", err)
		}
		c.Until("the first copy is ready", func() bool { return first.Ready() == nil })
	})
}

// A copy that starts while the original runs does not take over when the original stops.
func TestMove_CopyBesideTheOriginal_IsStale(t *testing.T) {
	for _, size := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			c := newCopyable(t, size)
			c.Stop("n1")
			copied := c.copy()
			c.Start("n1")
			c.expectStale(copied, movedAddress)
			c.Stop("n1")
			c.expectStale(copied, movedAddress)
		})
	}
}

func TestMove_OnlyVoter_MovesByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCopyable(t, 1)
		c.Stop("n1")
		n := c.serve(c.copy(), movedAddress)
		c.Until("the configuration has the new address", func() bool { return addressOf(n, "n1") == movedAddress })
	})
}

// A node crashes after the leader has admitted it, and before it has saved its new incarnation.
func TestMove_Interrupted_CompletesAtTheNewAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		address := clustertest.AddressOf("n3")
		c := movable(t, 3, "n3", &address)
		n1 := transfer(t, c, "n1")
		time.Sleep(time.Second)
		c.Stop("n3")
		address = movedAddress
		c.Disk("n3").SetBefore(func(clustertest.Write) error {
			if addressOf(n1, "n3") == movedAddress {
				return errNoPower
			}
			return nil
		})
		if err := startAndAwaitFailure(t, c, "n3"); !errors.Is(err, errNoPower) {
			t.Fatalf("n3 stopped with %v, want the injected write error", err)
		}
		c.Disk("n3").SetBefore(nil)
		time.Sleep(10 * time.Second)
		untilMembers(c, "n1 voter, n2 voter, n3 nonvoter")
		c.Start("n3")
		untilMembers(c, "n1 voter, n2 voter, n3 voter")
	})
}

// A move first removes the old member and then adds the new member. The leader crashes between these
// steps. The remaining voter has no quorum, so the move continues only when the crashed node
// returns.
func TestMove_LeaderCrashes_CompletesWhenItReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		address := clustertest.AddressOf("n3")
		c := movable(t, 3, "n3", &address)
		grant := mustAcquire(t, transfer(t, c, "n1"), acquire("a", "h", "1", time.Hour))
		time.Sleep(time.Second)
		c.Stop("n3")
		c.Delay("n2", "n1", 10*time.Millisecond)
		address = movedAddress
		n3 := c.Start("n3")
		c.Until("n2 has the removal", func() bool { return addressOf(c.Node("n2"), "n3") == "" })
		c.Crash("n1")
		time.Sleep(10 * time.Second)
		if role := n3.Status().Role; role != cluster.Starting {
			t.Fatalf("n3 has the role %s, although it was not admitted", role)
		}
		c.Start("n1")
		untilMembers(c, "n1 voter, n2 voter, n3 voter")
		mustRenew(t, c.Leader(), "a", grant)
	})
}

// editIdentity changes the identity on the disk of a stopped node.
func editIdentity(t *testing.T, d cluster.Disk, edit func(*cluster.Identity)) {
	t.Helper()
	stores, err := d.Open()
	if err != nil {
		t.Fatal(err)
	}
	edit(&stores.Identity)
	if err := errors.Join(stores.Save(stores.Identity), stores.Close()); err != nil {
		t.Fatal(err)
	}
}

// Earlier versions moved a member by changing its address in the configuration. Such a member keeps
// its incarnation only if its log has that change.
func TestMove_ByAnEarlierVersion(t *testing.T) {
	for name, tc := range map[string]struct{ saved, received bool }{
		"the node has not learned the outcome": {},
		"the node has not received the entry":  {saved: true},
		"the node has received the entry":      {saved: true, received: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				address := clustertest.AddressOf("n3")
				c := movable(t, 3, "n3", &address)
				n1 := transfer(t, c, "n1")
				time.Sleep(time.Second)
				c.Stop("n3")
				before := c.Disk("n3").Identity()
				move := n1.Raft().AddVoter("n3", movedAddress, 0, 0)
				if err := move.Error(); err != nil {
					t.Fatal(err)
				}
				if tc.received {
					editIdentity(t, c.Disk("n3"), func(id *cluster.Identity) { id.Address, id.AddressSince = movedAddress, move.Index() })
					address = movedAddress
					n3 := c.Start("n3")
					c.Until("n3 has the entry", func() bool { return n3.Ready() == nil })
					c.Stop("n3")
				}
				editIdentity(t, c.Disk("n3"), func(id *cluster.Identity) {
					if tc.saved {
						id.Address, id.AddressSince, id.MoveTerm = movedAddress, move.Index(), n1.Raft().CurrentTerm()
					} else {
						id.RequestedAddresses = []string{movedAddress}
					}
				})
				if !tc.saved {
					if err := startAndAwaitFailure(t, c, "n3"); !strings.Contains(err.Error(), "start it with --address "+movedAddress) {
						t.Errorf("at its old address, n3 stopped with %v, want the advice to use the new address", err)
					}
					clearConflict(t, c.Disk("n3"))
				}

				address = movedAddress
				n3 := c.Start("n3")
				c.Until("n3 is ready", func() bool { return n3.Ready() == nil })
				untilMembers(c, "n1 voter, n2 voter, n3 voter")
				if kept := c.Disk("n3").Identity().Incarnation == before.Incarnation; kept != tc.received {
					t.Errorf("n3 has kept its incarnation: %t, want %t", kept, tc.received)
				}
			})
		})
	}
}

// impostor opens a transport that identifies itself with the given hello, but runs no node.
func impostor(t *testing.T, c *clustertest.Cluster, listenAt string, hello transport.Hello) *transport.Transport {
	t.Helper()
	hello.Level = lease.MaxLevel
	node, err := transport.Open(transport.Config{
		Address: listenAt, Network: c.Net.Host(listenAt),
		Self: func() transport.Hello { return hello }, Admit: func(string, transport.Hello) error { return nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	return node
}

// The leader replaces a silent member with a node that claims to have moved only if that node
// responds at its new address, names the member's incarnation, and has a new incarnation itself.
func TestMove_DoubtfulRequest_IsRefused(t *testing.T) {
	old := clustertest.AddressOf("n3")
	for name, tc := range map[string]struct {
		edit     func(*transport.Hello)
		listenAt string
		refusal  string
	}{
		"a proper request":       {func(*transport.Hello) {}, movedAddress, ""},
		"no node at the address": {func(*transport.Hello) {}, "elsewhere:8000", "cannot reach the new address"},
		"another directory":      {func(h *transport.Hello) { h.Replaces = "other" }, movedAddress, "another data directory"},
		"the same incarnation": {func(h *transport.Hello) {
			h.Incarnation, h.Replaces, h.MemberSince = h.Replaces, "", 1
		}, movedAddress, "cannot keep its incarnation"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.New(t, 3, clustertest.Options{})
				n1 := transfer(t, c, "n1")
				time.Sleep(time.Second)
				c.Stop("n3")
				id := c.Disk("n3").Identity()
				h := transport.Hello{ID: "n3", Address: movedAddress, Incarnation: "next", Replaces: id.Incarnation, Founders: id.Founders, Formed: true}
				tc.edit(&h)
				response, _, err := impostor(t, c, tc.listenAt, h).Join(ctx, clustertest.AddressOf("n1"))
				want := old
				if tc.refusal == "" {
					want = movedAddress
				}
				if got := addressOf(n1, "n3"); err != nil || got != want || !strings.Contains(response.Waiting, tc.refusal) {
					t.Errorf("n3 has the address %q, want %q; the response is %+v, %v", got, want, response, err)
				}
			})
		})
	}
}

// A move begins with the removal of the old member, which the one remaining voter cannot commit
// alone.
func TestMove_OneOfTwoVoters_Waits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCopyable(t, 2)
		n2 := transfer(t, c.Cluster, "n2")
		c.Crash("n1")
		moved, err := c.open(c.original, movedAddress)
		if err != nil {
			t.Fatal(err)
		}
		defer moved.Close()
		time.Sleep(10 * time.Second)
		if role := moved.Status().Role; role != cluster.Starting || n2.Ready() == nil {
			t.Errorf("the moved node has the role %s, and Ready on n2 returns %v; want a starting node and an error", role, n2.Ready())
		}
	})
}
