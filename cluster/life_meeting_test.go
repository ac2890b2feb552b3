package cluster_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/cluster/keys"
	"leasehold/transport"
)

// The tests in this file check that two lives find and believe each other.

// A node may exit as soon as it has given way, so the other life must have the response before that.
// That response must not report a running node, or the other life might stop too.
func TestLives_NodeThatGivesWay_RespondsFirstAndNamesAllMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, 3)
		laterLife := stranger(t, s.Cluster, transport.Hello{
			ID: "n4", Address: "stranger:1", Incarnation: "x", Founders: map[string]string{"n4": "x"},
			ClusterID: s.Leader().Status().ClusterID, Running: true, AddressSince: 1000,
		})
		defer laterLife.Close()
		_, err := laterLife.Probe(t.Context(), "n1:8000")
		refused, ok := errors.AsType[*transport.RefusedError](err)
		if !ok {
			t.Fatalf("the probe returned %v, want a refusal", err)
		}
		if h := refused.From; h.Running || !slices.Equal(h.Members, firstSite) {
			t.Errorf("n1 responded with %+v, want a stopping node with the members %v", h, firstSite)
		}
		s.Until("n1 gives way", func() bool { return s.Node("n1").Err() != nil })
	})
}

// The only voter of the restored cluster may have given way. Then its non-voter must not stop the old site.
func TestLives_OnlyANonvoterReachesTheOldSite_TheVoterDecides(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, 3)
		s.Net.Partition(firstSite, secondSite)
		s.restore(s.backup(), secondSite[:2], firstSite...)
		time.Sleep(2 * time.Second)
		s.connect(secondSite[1], firstSite...)
		time.Sleep(2 * time.Second)
		for _, n := range []*cluster.Node{s.Node("n1"), s.Node("n2"), s.Node("n3"), s.nodes[secondSite[1]]} {
			if err := n.Err(); err != nil {
				t.Errorf("%s has stopped with %v, want the voter to decide", n.Status().Address, err)
			}
		}
		s.Heal()
		s.mustGrantOnlyAt(secondSite[0])
	})
}

// Only a non-voter ever meets the other life. The life with several members must continue, as it would if
// the voter had met the other life.
func TestLives_OnlyANonvoterMeetsTheOtherLife_OneLifeStops(t *testing.T) {
	t.Run("it dials the earlier life", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := newSites(t, 3)
			s.Net.Partition(firstSite, secondSite)
			s.restore(s.backup(), secondSite[:2], firstSite...)
			s.connect(secondSite[1], firstSite...)
			s.mustGrantOnlyAt(secondSite[0])
		})
	})
	t.Run("the earlier life dials it through a firewall", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			restored := []string{secondSite[0], firstSite[2]}
			s := newSites(t, 3)
			s.Crash("n3")
			s.options = append(s.options, func(cfg *cluster.Config) { cfg.Network = outboundFilter{cfg.Network, firstSite[:2]} })
			s.Net.Partition(firstSite[:2], restored)
			s.restore(s.backup(), restored, firstSite...)
			s.connect(restored[1], firstSite[:2]...)
			s.mustGrantOnlyAt(restored[0])
		})
	})
	t.Run("a single node of a later life dials it", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := newSites(t, 1)
			s.configure(firstSite[1], clustertest.NewDisk(), firstSite[0])
			s.open(firstSite[1])
			s.mustServe(firstSite[1])
			s.Net.Partition(firstSite, secondSite)
			s.restore(s.backup(), secondSite[:1], firstSite[:2]...)
			s.connect(firstSite[1], secondSite[0])
			s.mustGrantOnlyAt(firstSite[0])
		})
	})
}

// The non-voter is about to stop the old site when it loses its voter. The voter meets the old site just then.
func TestLives_NonvoterLosesItsVoterDuringAMeeting_OneLifeContinues(t *testing.T) {
	for name, meanwhile := range map[string]func(*sites){
		"the voter waits": func(*sites) { time.Sleep(time.Second) },
		"the voter restarts": func(s *sites) {
			s.close(secondSite[0])
			s.open(secondSite[0])
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSites(t, 3)
				s.Net.Partition(firstSite, secondSite)
				s.restore(s.backup(), secondSite[:2], firstSite...)
				time.Sleep(2 * time.Second)
				s.connect(secondSite[1], firstSite...)
				time.Sleep(3 * time.Second)
				s.Net.Cut(secondSite[0], secondSite[1])
				s.Net.Cut(secondSite[1], secondSite[0])
				meanwhile(s)
				s.connect(secondSite[0], firstSite...)
				s.mustGrantOnlyAt(secondSite[0])
			})
		})
	}
}

// connect heals the links between one address and the others.
func (s *sites) connect(address string, others ...string) {
	for _, other := range others {
		s.Net.Heal(address, other)
		s.Net.Heal(other, address)
	}
}

// outboundFilter refuses the connections that a node opens to the blocked addresses.
type outboundFilter struct {
	transport.Network
	blocked []string
}

func (f outboundFilter) Dial(ctx context.Context, address string) (net.Conn, error) {
	if slices.Contains(f.blocked, address) {
		return nil, syscall.ECONNREFUSED
	}
	return f.Network.Dial(ctx, address)
}

func TestLives_KeysChangedSinceTheRestore_OldSiteStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var files keyFiles
		files.set(t, "a", "n1", "n2", "n3", "n4", "n5", "n6")
		s := newSites(t, 3, files.options().Configure)
		restored := []string{"n4:8000", "n5:8000", "n6:8000"}
		s.Net.Partition(firstSite, restored)
		s.restore(s.backup(), restored, firstSite...)
		ring, err := keys.Parse(fmt.Appendf(nil, "deploy admin %s\nops admin %s\n", strings.Repeat("b", 64), strings.Repeat("a", 64)))
		if err != nil {
			t.Fatal(err)
		}
		for _, id := range []string{"n4", "n5", "n6"} {
			files.byNode.Store(id, ring)
		}
		s.Heal()
		s.mustGrantOnlyAt(restored...)
	})
}

// Without admin keys, an old site gives way only if the credential of the probe is exactly this hash. That
// site may still run the last release, so the hash must not change.
func TestLives_Probe_KeepsTheFormatOfItsProof(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var files keyFiles
		ring := files.set(t, "a", "n1")
		s := newSites(t, 1, files.options().Configure)
		s.crashFirst()
		probes := make(chan transport.Hello, 100)
		old, err := transport.Open(transport.Config{
			Address: "n1:8000", Network: s.Net.Host("n1:8000"),
			Self:  func() transport.Hello { return transport.Hello{ID: "n1"} },
			Admit: func(_ string, from transport.Hello) error { probes <- from; return nil },
		})
		if err != nil {
			t.Fatal(err)
		}
		defer old.Close()
		s.restore(s.backup(), secondSite[:1], "n1:8000")
		if len(probes) == 0 {
			t.Fatal("the old address was not probed")
		}
		from := <-probes
		want := sha256.Sum256([]byte("map[n1:" + from.Incarnation + "]" + ring.NodeCredential()))
		if from.Credential != fmt.Sprintf("%x", want) {
			t.Errorf("the probe has the credential %q, want %x", from.Credential, want)
		}
	})
}

// Both machines reboot, and the forgotten machine is faster.
func TestLives_SingleRestoredNode_RestartsBesideAForgottenNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, 1)
		s.crashFirst()
		s.restore(s.backup(), secondSite[:1], firstSite[0])
		s.close(secondSite[0])
		mustAllServe(t, s.Start("n1"))
		s.open(secondSite[0])
		s.mustGrantOnlyAt(secondSite[0])
	})
}

// The name also leads to the restored cluster and to a stranger. The node that was given the name is lost.
func TestLives_NameForSeveralSites_IsProbedEverySecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, 1)
		s.crashFirst()
		names := &nameServer{all: []string{"n2.second", "n3.second", "other", "n1"}}
		s.options = append(s.options, names.options(nil).Configure)
		s.listen("other:8000", func() transport.Hello {
			return transport.Hello{ID: "n9", Address: "other:8000", Incarnation: "x", ClusterID: "other", Running: true}
		})
		s.restore(s.backup(), secondSite, "all:8000")
		s.close(secondSite[0])
		time.Sleep(5 * time.Second)
		old, err := s.TryStart("n1")
		time.Sleep(2 * time.Second)
		if err == nil {
			err = old.Err()
		}
		if !errors.As(err, new(*cluster.ConflictError)) {
			t.Errorf("after 2 s, the old node has the error %v, want a conflict", err)
		}
	})
}

// The other old addresses drop all packets, so the probes are 1.5 s apart.
func TestLives_MistakenRestoreAtAWatchedAddress_DoesNotStart(t *testing.T) {
	for after := time.Millisecond; after < 1500*time.Millisecond; after += 500 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			s := newSites(t, 1)
			s.crashFirst()
			s.Net.Isolate(firstSite[1])
			s.restore(s.backup(), secondSite[:1], firstSite[:2]...)
			time.Sleep(time.Second + after)
			mistaken := restoreBackup(t, s.backup(), "n1", firstSite[0])
			if _, err := openStranger(t, s.Cluster, "n1", firstSite[0], mistaken); !errors.As(err, new(*cluster.ConflictError)) {
				t.Errorf("with a delay of %v, the start returned %v, want a conflict", after, err)
			}
			s.mustGrantOnlyAt(secondSite[0])
		})
	}
}
