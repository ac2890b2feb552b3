package cluster_test

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/transport"
)

// pastWithdrawal is longer than the 10 s after which an unreachable leader steps down.
const pastWithdrawal = 15 * time.Second

// nameServer resolves the host of every node to itself, and the name "all" to a list of hosts.
type nameServer struct {
	all []string

	mu      sync.Mutex // guards the fields below
	delay   time.Duration
	missing []string // hosts that have no record
}

func (s *nameServer) setMissing(hosts ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.missing = hosts
}

func (s *nameServer) setDelay(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delay = d
}

func (s *nameServer) LookupHost(ctx context.Context, host string) ([]string, error) {
	s.mu.Lock()
	delay, isMissing := s.delay, slices.Contains(s.missing, host)
	s.mu.Unlock()
	select {
	case <-time.After(delay):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	switch {
	case host == "all":
		return s.all, nil
	case host == "unknown", isMissing:
		return nil, &net.DNSError{Name: host, IsNotFound: true}
	}
	return []string{host}, nil
}

// options gives every node this name server, and then applies configure.
func (s *nameServer) options(configure func(*cluster.Config)) clustertest.Options {
	return clustertest.Options{Configure: func(cfg *cluster.Config) {
		cfg.Network = struct {
			transport.Network
			transport.Resolver
		}{cfg.Network, s}
		if configure != nil {
			configure(cfg)
		}
	}}
}

func TestNames_SlowNameServer_ClusterFormsServesAndGrows(t *testing.T) {
	for _, delay := range []time.Duration{600 * time.Millisecond, 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			names := &nameServer{delay: delay}
			c := clustertest.New(t, 3, names.options(nil))
			mustAcquire(t, c.Leader(), acquire("job", "alice", "1", time.Hour))
			c.Add("n4")
			c.Start("n4")
			c.Until("n4 is ready", func() bool { return c.Node("n4").Ready() == nil })
			mustKeepLeadingFor(t, c.Leader(), pastWithdrawal)
		})
	}
}

func TestNames_NameServerHangs_KnownAddressesAreUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var names nameServer
		var p port
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			p.options().Configure(cfg)
			names.options(nil).Configure(cfg)
		}})
		n1 := transfer(t, c, "n1")
		time.Sleep(time.Second)
		names.setDelay(time.Hour)
		p.set(false) // the others have to dial n1 again
		time.Sleep(31 * time.Second)
		p.set(false) // and again after their lookups have timed out
		mustKeepLeadingFor(t, n1, pastWithdrawal)
		if err := c.Node("n2").Ready(); err != nil {
			t.Errorf("a follower is not ready: %v", err)
		}
	})
}

// Each round trip is shorter than the timeout of a probe, but a new connection needs several round
// trips.
func TestBootstrap_LongRoundTrips_ClusterForms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Prepare(t, 3, clustertest.Options{})
		c.DelayAll(150 * time.Millisecond)
		for _, id := range []string{"n1", "n2", "n3"} {
			c.Start(id)
		}
		mustAcquire(t, c.Leader(), acquire("job", "alice", "1", time.Hour))
		c.Heal()
	})
}

func TestJoin_NameOfAllNodes_EveryAddressCounts(t *testing.T) {
	for name, all := range map[string][]string{
		"own address first":    {"n4", "n1", "n2", "n3"},
		"silent machine first": {"off", "n2"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				names := &nameServer{all: all}
				c := clustertest.New(t, 3, names.options(func(cfg *cluster.Config) {
					if cfg.ID == "n4" {
						cfg.Join = []string{"all:8000"}
					}
				}))
				c.Leader()
				c.Net.Cut("n4:8000", "off:8000")
				c.Add("n4")
				c.Start("n4")
				c.Until("n4 is ready", func() bool { return c.Node("n4").Ready() == nil })
			})
		})
	}
}

// The name in --join resolves to an address that does not respond. That machine may belong to the
// cluster that this node was in before it lost its disk, so the node forms no cluster. A silent IPv6
// address does not count if the nodes respond only over IPv4.
func TestBootstrap_NameOfJoinWithASilentAddress_FormsNothing(t *testing.T) {
	for silent, forms := range map[string]bool{"off": false, "::1": true} {
		synctest.Test(t, func(t *testing.T) {
			names := &nameServer{all: []string{"n1", silent}}
			c := clustertest.New(t, 1, names.options(func(cfg *cluster.Config) { cfg.Join = []string{"all:8000"} }))
			time.Sleep(time.Minute)
			if s := c.Node("n1").Status(); (s.Role == cluster.Leader) != forms {
				t.Errorf("with %s silent, n1 is %s and waits for %q; want it to form a cluster: %v", silent, s.Role, s.Waiting, forms)
			}
			c.Close("n1")
		})
	}
}

func TestBootstrap_Waiting_GivesAReasonForEachMissingMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Prepare(t, 3, new(nameServer).options(func(cfg *cluster.Config) {
			cfg.Founders = append(cfg.Founders[:3:3], cluster.Peer{ID: "n4", Address: "unknown:8000"})
		}))
		c.Cut("n1", "n3")
		n1 := c.Start("n1")
		time.Sleep(5 * time.Second)
		for _, want := range []string{"n2: connection refused", "n3: no response within 500ms", "n4: the name unknown is unknown"} {
			if got := n1.Status().Waiting; !strings.Contains(got, want) {
				t.Errorf("n1 waits for %q, want that to contain %q", got, want)
			}
		}
		c.Close("n1")
	})
}

func TestNames_WipedMemberWhoseNameWasMissing_FormsNoClusterAlone(t *testing.T) {
	for step := range 12 { // the node returns at different moments between two lookups
		synctest.Test(t, func(t *testing.T) {
			names, wiped := new(nameServer), false
			c := clustertest.New(t, 3, names.options(func(cfg *cluster.Config) {
				if wiped {
					cfg.Founders = []cluster.Peer{{ID: cfg.ID, Address: cfg.Address}}
				}
			}))
			c.Leader()
			time.Sleep(time.Second)
			c.Crash("n1")
			c.Wipe("n1")
			wiped = true
			names.setMissing("n1")
			c.Delay("n2", "n1", 300*time.Millisecond)
			c.Delay("n3", "n1", 300*time.Millisecond)
			time.Sleep(10*time.Second + time.Duration(step)*50*time.Millisecond)

			names.setMissing()
			n1 := c.Start("n1")
			time.Sleep(5 * time.Second)
			if role := n1.Status().Role; role != cluster.Starting || n1.Err() != nil {
				t.Errorf("step %d: the wiped n1 has the role %s and the error %v; want it to wait for its cluster", step, role, n1.Err())
			}
			c.Crash("n1")
		})
	}
}
