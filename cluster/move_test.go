package cluster_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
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
		cfg.Logger = slowToUpdatePeer{cfg.Logger}
	}})
	c.Leader()
	time.Sleep(time.Second)
	return &copyable{c, t, path}
}

// slowToUpdatePeer delays Raft between appending a move and replicating to the new address.
type slowToUpdatePeer struct{ hclog.Logger }

func (l slowToUpdatePeer) Named(name string) hclog.Logger {
	return slowToUpdatePeer{l.Logger.Named(name)}
}

func (l slowToUpdatePeer) Info(message string, args ...any) {
	if message == "updating peer" {
		time.Sleep(time.Millisecond)
	}
	l.Logger.Info(message, args...)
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
		err = failure(c.t, n)
	}
	if !asError(err, new(*cluster.StaleError)) {
		c.t.Errorf("at %s the node stops with %v, want that its directory is stale", address, err)
	}
}

// The directory that a move has left behind never gets the vote back, even while the member that
// has moved is silent.
func TestMove_DirectoryLeftBehind_IsStale(t *testing.T) {
	old := clustertest.AddressOf("n1")
	for _, address := range []string{old, "third:8000"} {
		synctest.Test(t, func(t *testing.T) {
			c := newCopyable(t, 3)
			c.Stop("n1")
			c.serve(c.copy(), movedAddress).Close()
			time.Sleep(2 * time.Second)
			c.expectStale(c.original, address)
			c.expectStale(c.original, movedAddress)
			if got := addressOf(c.Leader(), "n1"); got != movedAddress {
				t.Errorf("the cluster knows n1 at %s", got)
			}
		})
	}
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

// A node crashes after the leader has agreed to its move, and before it has saved that. At its old
// address it says where the cluster expects it, and there it completes the move.
func TestMove_Interrupted_CompletesAtTheNewAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := clustertest.AddressOf("n3")
		address := old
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
		if err := endOf(t, c, "n3"); !errors.Is(err, errNoPower) {
			t.Fatalf("n3 stops with %v", err)
		}
		c.Disk("n3").Before, address = nil, old
		if err := endOf(t, c, "n3"); !strings.Contains(err.Error(), "start it with --address "+movedAddress) {
			t.Errorf("at its old address n3 stops with %v", err)
		}
		address = movedAddress
		n3 := c.Start("n3")
		c.Until("n3 is ready", func() bool { return n3.Ready() == nil })
	})
}

// The leader crashes when the other voter has stored the move, and the moving node has no response.
func TestMove_LeaderCrashes_TwoOfThreeServe(t *testing.T) {
	for _, restart := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			address := clustertest.AddressOf("n3")
			c := movable(t, 3, "n3", &address)
			transfer(t, c, "n1")
			time.Sleep(time.Second)
			c.Stop("n3")
			c.Delay("n2", "n1", 10*time.Millisecond)
			address = movedAddress
			n3 := c.Start("n3")
			c.Until("n2 has the entry", func() bool { return addressOf(c.Node("n2"), "n3") == movedAddress })
			if role := n3.Status().Role; role != cluster.Starting {
				t.Fatalf("the move has completed: n3 is a %s", role)
			}
			c.Net.Isolate(movedAddress)
			c.Crash("n1")
			if restart {
				c.Crash("n2")
				c.Start("n2")
			}
			c.Heal()
			mustAcquire(t, c.Leader(), acquire("a", "h", "1", time.Hour))
		})
	}
}

// A move that only the leader has stored does not let the node vote: the third voter could still
// form a majority with a directory at the old address.
func TestMove_StoredByTheLeaderAlone_Waits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		address := clustertest.AddressOf("n3")
		c := movable(t, 3, "n3", &address)
		n1 := transfer(t, c, "n1")
		time.Sleep(time.Second)
		c.Stop("n3")
		cut := sync.OnceFunc(func() { c.Cut("n1", "n2") })
		c.Disk("n1").SetBefore(func(w clustertest.Write) error {
			if w == clustertest.WriteLog {
				cut()
			}
			return nil
		})
		address = movedAddress
		n3 := c.Start("n3")
		time.Sleep(20 * time.Second)
		if addressOf(n1, "n3") != movedAddress || addressOf(c.Node("n2"), "n3") == movedAddress {
			t.Fatal("the entry is not on the leader alone")
		}
		if role := n3.Status().Role; role != cluster.Starting {
			t.Errorf("n3 is a %s", role)
		}
	})
}

// beginMove starts a copy of n1 at a new address, with n2 as the leader. The next write to the log
// of n3 takes five seconds. It calls prepare just before the copy starts.
func (c *copyable) beginMove(prepare func(leader *cluster.Node)) *cluster.Node {
	leader := transfer(c.t, c.Cluster, "n2")
	time.Sleep(time.Second)
	c.Stop("n1")
	c.Disk("n3").SetBefore(slowOnce(5 * time.Second))
	prepare(leader)
	n, err := c.open(c.copy(), movedAddress)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { n.Close() })
	return n
}

// slowOnce returns a hook that delays the next write to a log.
func slowOnce(delay time.Duration) func(clustertest.Write) error {
	var done atomic.Bool
	return func(w clustertest.Write) error {
		if w == clustertest.WriteLog && !done.Swap(true) {
			time.Sleep(delay)
		}
		return nil
	}
}

// The original directory starts while the leader waits for a majority to confirm the log. Its
// confirmation says nothing about the copy, so the move is not proposed.
func TestMove_OriginalStartsWithinTheGate_IsNotCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCopyable(t, 3)
		c.beginMove(func(leader *cluster.Node) {
			go leader.Acquire(ctx, acquire("a", "h", "1", time.Hour)) // keeps n3 busy
			time.Sleep(100 * time.Millisecond)
		})
		time.Sleep(200 * time.Millisecond)
		c.Start("n1")
		time.Sleep(2 * time.Second)
		if addressOf(c.Node("n2"), "n1") == movedAddress {
			t.Error("the leader has proposed the move")
		}
		time.Sleep(5 * time.Second) // until the write of n3 ends
	})
}

// The original directory starts while the leader stores the move. If it helped to commit the move,
// the copy would form a majority with a voter that lacks what the original has acknowledged.
func TestMove_OriginalStartsAfterTheGate_DoesNotCommitIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCopyable(t, 3)
		moving := c.beginMove(func(*cluster.Node) { c.Disk("n2").SetBefore(slowOnce(400 * time.Millisecond)) })
		time.Sleep(200 * time.Millisecond)
		c.Start("n1")
		time.Sleep(2 * time.Second)
		if addressOf(c.Node("n2"), "n1") != movedAddress || addressOf(c.Node("n3"), "n1") == movedAddress {
			t.Fatal("the move is not on the leader alone")
		}
		if role := moving.Status().Role; role != cluster.Starting {
			t.Errorf("the copy is a %s", role)
		}
		time.Sleep(5 * time.Second) // until the write of n3 ends
	})
}

// impostor opens a transport that only sends a hello.
func impostor(t *testing.T, c *clustertest.Cluster, listenAt string, hello transport.Hello) *transport.Transport {
	t.Helper()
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

// A deposed leader may still have the member at the address to which it is moving back. Its consent
// is older than what the member knows, and does not count.
func TestMove_OutdatedConsent_IsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		address := clustertest.AddressOf("n3")
		c := movable(t, 3, "n3", &address)
		c.Leader()
		for _, id := range c.Running() {
			c.Crash(id)
		}
		id := c.Disk("n1").Identity()
		var asked atomic.Bool
		deposed, err := transport.Open(transport.Config{
			Address: id.Address, Network: c.Net.Host(id.Address),
			Self: func() transport.Hello {
				return transport.Hello{ID: id.ID, Incarnation: id.Incarnation, Founders: id.Founders}
			},
			Admit: func(string, transport.Hello) error { return nil },
			Join: func(_ context.Context, from transport.Hello) transport.Admission {
				asked.Store(true)
				return transport.Admission{Index: from.AddressSince}
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer deposed.Close()
		address = movedAddress
		n3 := c.Start("n3")
		time.Sleep(5 * time.Second)
		if s := n3.Status(); !asked.Load() || s.Role != cluster.Starting {
			t.Errorf("asked: %t; n3 is %+v", asked.Load(), s)
		}
	})
}

// The leader does not move a silent member on a request that has no node behind it any more, or
// that comes from a running node, as an earlier version sends it from a stale directory.
func TestMove_DoubtfulRequest_IsRefused(t *testing.T) {
	old := clustertest.AddressOf("n3")
	for name, tc := range map[string]struct {
		hello    transport.Hello
		listenAt string
		moves    bool
	}{
		"a proper request":        {transport.Hello{MovingFrom: old}, movedAddress, true},
		"nobody at the address":   {transport.Hello{MovingFrom: old}, "elsewhere:8000", false},
		"from another address":    {transport.Hello{MovingFrom: "earlier:8000"}, movedAddress, false},
		"while it runs Raft":      {transport.Hello{Running: true}, movedAddress, false},
		"from an earlier version": {transport.Hello{}, movedAddress, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.New(t, 3, clustertest.Options{})
				n1 := transfer(t, c, "n1")
				c.Stop("n3")
				id, h := c.Disk("n3").Identity(), tc.hello
				h.ID, h.Address, h.Incarnation, h.Founders, h.Formed, h.MemberSince = "n3", movedAddress, id.Incarnation, id.Founders, true, 1
				ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
				defer cancel()
				response, _, err := impostor(t, c, tc.listenAt, h).Join(ctx, clustertest.AddressOf("n1"))
				if moved := addressOf(n1, "n3") == movedAddress; err != nil || moved != tc.moves {
					t.Errorf("moved: %t; the response is %+v, %v", moved, response, err)
				}
			})
		})
	}
}
