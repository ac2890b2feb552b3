package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/cluster/keys"
	"leasehold/lease"
	"leasehold/transport"
)

// keyFiles holds the keys of each node. A node that has none when it starts runs without keys.
type keyFiles struct{ byNode sync.Map }

// set gives nodes a file with one admin key, whose hash repeats the digit.
func (f *keyFiles) set(t *testing.T, digit string, ids ...string) *keys.Ring {
	t.Helper()
	ring, err := keys.Parse(fmt.Appendf(nil, "ops admin %s\n", strings.Repeat(digit, 64)))
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range ids {
		f.byNode.Store(id, ring)
	}
	return ring
}

func (f *keyFiles) options() clustertest.Options {
	return clustertest.Options{Configure: func(cfg *cluster.Config) {
		if _, ok := f.byNode.Load(cfg.ID); ok {
			cfg.Keys = func() *keys.Ring {
				ring, _ := f.byNode.Load(cfg.ID)
				return ring.(*keys.Ring)
			}
		}
	}}
}

// stranger returns a transport outside the cluster that identifies itself with the given hello.
func stranger(t *testing.T, c *clustertest.Cluster, hello transport.Hello) *transport.Transport {
	t.Helper()
	hello.Level = lease.MaxLevel
	tr, err := transport.Open(transport.Config{
		Address: "stranger:1", Network: c.Net.Host("stranger:1"),
		Self:  func() transport.Hello { return hello },
		Admit: func(string, transport.Hello) error { return nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	return tr
}

func TestJoin_NeedsTheKeysOfTheMembers(t *testing.T) {
	for digit, reason := range map[string]string{"": "this cluster uses API keys", "b": "has different API keys"} {
		synctest.Test(t, func(t *testing.T) {
			var files keyFiles
			files.set(t, "a", "n1", "n2", "n3")
			if digit != "" {
				files.set(t, digit, "n4")
			}
			c := clustertest.New(t, 3, files.options())
			c.Add("n4")
			n4 := c.Start("n4")
			time.Sleep(2 * time.Second)
			if s := n4.Status(); s.Role != cluster.Starting || !strings.Contains(s.Waiting, reason) {
				t.Errorf("n4 is %s and waits for %q, want it to wait for %q", s.Role, s.Waiting, reason)
			}
			c.Stop("n4")
			untilMembers(c, "n1 voter, n2 voter, n3 voter")

			files.set(t, "a", "n4")
			n4 = c.Start("n4")
			c.Until("n4 is ready", func() bool { return n4.Ready() == nil })
		})
	}
}

func TestCredential_ImpersonatingAMember_IsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var files keyFiles
		ring := files.set(t, "a", "n1", "n2", "n3")
		c := clustertest.New(t, 3, files.options())
		transfer(t, c, "n1")
		listener := stranger(t, c, transport.Hello{ID: "x"})
		probe, err := listener.Probe(t.Context(), "n3:8000")
		if err != nil {
			t.Fatal(err)
		}
		hello := probe.Hello()
		listener.Close()
		if hello.Credential != "" || hello.Proofs != nil {
			t.Fatal("a probe reveals the credential or a proof")
		}
		c.Crash("n3")
		c.Stop("n2")
		c.Start("n2") // it has never heard from n3
		transfer(t, c, "n1")

		hello.Keys = "" // A connecting node cannot avoid the check by claiming to have no keys.
		for _, credential := range []string{"", "guessed", ring.NodeCredential()} {
			hello.Credential = credential
			tr := stranger(t, c, hello)
			for _, address := range []string{"n1:8000", "n2:8000"} {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				_, raftErr := tr.DialRaft(ctx, transport.Member{}, address)
				cancel()
				_, _, joinErr := tr.Join(t.Context(), address)
				for _, err := range []error{raftErr, joinErr} {
					if _, refused := errors.AsType[*transport.RefusedError](err); refused == ring.IsNodeCredential(credential) {
						t.Errorf("connecting to %s with the credential %q returned %v; want a refusal exactly if the credential is wrong", address, credential, err)
					}
				}
			}
			tr.Close()
		}
		c.Start("n3")
	})
}

func TestCredential_MembersWithDifferentKeys_WorkTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var files keyFiles
		ids := []string{"n1", "n2", "n3"}
		c := clustertest.New(t, 3, files.options())
		g := mustAcquire(t, c.Leader(), acquire("job", "alice", "1", time.Hour))
		for _, digit := range []string{"a", "b"} {
			for _, id := range ids {
				c.Stop(id)
				files.set(t, digit, id)
				c.Start(id)
				for _, leader := range ids {
					c.Until(leader+" is ready", func() bool { return c.Node(leader).Ready() == nil })
				}
				for _, leader := range ids {
					mustRenew(t, transfer(t, c, leader), "job", g)
				}
			}
		}
	})
}

func TestJoin_WithKeys_IntoAClusterWithout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var files keyFiles
		files.set(t, "a", "n4")
		c := clustertest.New(t, 3, files.options())
		c.Add("n4")
		n4 := c.Start("n4")
		c.Until("n4 is ready", func() bool { return n4.Ready() == nil })
	})
}

func TestJoin_InvalidHello_IsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{})
		c.Leader()
		for _, hello := range []transport.Hello{
			{ID: "n2\nREADY=1", Address: "n2:8000", Incarnation: "1"},
			{ID: "n2~1", Address: "n2:8000", Incarnation: "1"},
			{ID: "n2", Address: "n2/path?:8000", Incarnation: "1"},
			{ID: "n2", Address: "n2\nREADY=1:8000", Incarnation: "1"},
			{ID: "n2", Address: "n2:8000"},
		} {
			tr := stranger(t, c, hello)
			if _, _, err := tr.Join(t.Context(), "n1:8000"); !asError(err, new(*transport.RefusedError)) {
				t.Errorf("a join with the hello %+v returned %v, want a refusal", hello, err)
			}
			tr.Close()
		}
		untilMembers(c, "n1 voter")
	})
}
