package cli

import (
	"os"
	"slices"
	"strings"
	"testing"

	"leasehold/client"
	"leasehold/client/localcluster"
	"leasehold/httpapi/wire"
)

// trio is a cluster of three processes, which end with the test.
type trio struct {
	*localcluster.Cluster
	t   *testing.T
	all string // the addresses, as a value for LEASEHOLD_SERVER
}

// newTrio prepares a cluster without starting it.
func newTrio(t *testing.T, flags ...string) *trio {
	t.Helper()
	members := reserveMembers(t, 3)
	c, err := localcluster.New(localcluster.Config{
		Program: os.Args[0], Env: asLeasehold(""), Dir: t.TempDir(), Members: members, Flags: flags,
		Client: client.Config{Timeout: testTimeout}, Timeout: testTimeout,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.Close()
		for _, n := range c.Nodes {
			if t.Failed() && n.Process() != nil {
				t.Logf("the log of %s ends with:\n%s", n.ID, strings.Join(n.Process().Output(50), "\n"))
			}
		}
	})
	return &trio{c, t, strings.Join(members.Addresses(), ",")}
}

func (x *trio) must(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

// start starts all nodes and returns their leader.
func (x *trio) start() *localcluster.Node {
	x.t.Helper()
	x.must(x.Start(x.t.Context()))
	return x.leader(nil)
}

// leader waits for a leader other than old that has applied an entry.
func (x *trio) leader(old *localcluster.Node) (leader *localcluster.Node) {
	x.t.Helper()
	x.must(x.Await(x.t.Context(), "a new leader", func(statuses []wire.Status) bool {
		leader = x.Node(localcluster.LeaderOf(statuses))
		return leader != nil && leader != old && statuses[slices.Index(x.Nodes, leader)].AppliedIndex > 0
	}))
	return leader
}

// stop sends SIGTERM to a node, and fails the test unless the node exits with code 0.
func (x *trio) stop(n *localcluster.Node) {
	x.t.Helper()
	n.Stop(testTimeout)
	if state := n.Process().State(); !state.Success() {
		x.t.Errorf("%s ended with %v", n.ID, state)
	}
}
