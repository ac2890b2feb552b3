package scripts_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"leasehold/httpapi/wire"
)

// status returns what a node reports about itself.
func (c *cluster) status(t *testing.T, node string) (s wire.Status) {
	t.Helper()
	r := c.send(t, node, "GET", "/v1/status", "")
	r.expect(t, 200)
	if err := json.Unmarshal([]byte(r.body), &s); err != nil {
		t.Fatal(err)
	}
	return s
}

// expectCuts checks the faults of nodes. Each text has the form "n1:n2,n3", or "n1:" for no fault.
func (c *cluster) expectCuts(t *testing.T, want ...string) {
	t.Helper()
	for _, text := range want {
		node, _, _ := strings.Cut(text, ":")
		var cuts []string
		for _, f := range c.status(t, node).Faults {
			cuts = append(cuts, strings.Join(f.Peers, ","))
			if left := time.Duration(f.RemainingMillis) * time.Millisecond; left < 23*time.Hour {
				t.Errorf("the fault on %s ends in %v", node, left)
			}
		}
		if got := node + ":" + strings.Join(cuts, " and "); got != text {
			t.Errorf("the cuts are %s, want %s", got, text)
		}
	}
}

// await polls until the condition holds. The requests that the condition sends limit its rate.
func await(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !condition(); {
		if time.Now().After(deadline) {
			t.Fatalf("waited a minute for %s", what)
		}
	}
}

// commit acquires a new lease at one of the nodes, and returns the index of its log entry.
func (c *cluster) commit(t *testing.T, name string, nodes ...string) uint64 {
	t.Helper()
	var grant struct{ Token uint64 }
	body := fmt.Sprintf(`{"name":%q,"holder":"alice","request_id":%[1]q,"ttl_ms":3600000}`, name)
	await(t, fmt.Sprint("a grant from ", nodes), func() bool {
		return slices.ContainsFunc(nodes, func(node string) bool {
			if c.status(t, node).Role != "leader" {
				return false
			}
			r := c.send(t, node, "POST", "/v1/acquire", body)
			return r.status == 200 && json.Unmarshal([]byte(r.body), &grant) == nil
		})
	})
	return grant.Token
}

func TestPartition_LastsUntilItIsHealed(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start", "5").expect(t, 0)
	c.do(t, "partition", "n2,n1").expect(t, 0, "n1 n2 | n3 n4 n5")
	c.do(t, "status").expect(t, 0, "partitioned: n1 n2 | n3 n4 n5")
	index := c.commit(t, "a", "n3", "n4", "n5")
	expectBehind := func() {
		t.Helper()
		c.expectCuts(t, "n1:n3,n4,n5", "n2:n3,n4,n5", "n3:n1,n2", "n4:n1,n2", "n5:n1,n2")
		for _, node := range []string{"n1", "n2"} {
			if got := c.status(t, node).CommitIndex; got >= index {
				t.Errorf("%s has committed entry %d across the partition", node, got)
			}
		}
	}
	expectBehind()

	if !testing.Short() {
		// Both ends of a link lose their faults at the same time.
		for _, node := range []string{"n1", "n3", "n4", "n5"} {
			c.do(t, "kill", node).expect(t, 0)
		}
		c.control(t, "n2", "start", "n1").expect(t, 200)
		c.do(t, "start").expect(t, 0, " leads at ", "partitioned: n1 n2 | n3 n4 n5")
		c.do(t, "kill", "n2").expect(t, 0)
		c.do(t, "start", "n2").expect(t, 0, "partitioned: n1 n2 | n3 n4 n5")
		c.commit(t, "b", "n3", "n4", "n5")
		expectBehind()
	}

	c.do(t, "heal").expect(t, 0)
	c.expectCuts(t, "n1:", "n2:", "n3:", "n4:", "n5:")
	await(t, "n1 to catch up", func() bool { return c.status(t, "n1").CommitIndex >= index })
}

func TestPartition_HealedInPartDoesNotReturn(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	c.do(t, "partition", "n1,n2").expect(t, 0)

	// These requests reconnect n1, as the web UI does.
	c.send(t, "n3", "POST", "/v1/faults", `{"fault":"cut","peers":["n2"],"duration_ms":86400000}`).expect(t, 200)
	c.send(t, "n3", "DELETE", "/v1/faults/f1", "").expect(t, 200)
	c.send(t, "n1", "DELETE", "/v1/faults", "").expect(t, 200)
	status := c.do(t, "status")
	status.expect(t, 0, "these links are cut: n2-n3\n", "scripts/cluster.sh heal")
	if strings.Contains(status.text, "partitioned") {
		t.Errorf("status reports a partition, although n1 reaches every node:\n%s", status.text)
	}

	// The only node that keeps running still has its whole cut.
	c.do(t, "kill", "n1,n3").expect(t, 0)
	c.do(t, "start", "n1", "n3").expect(t, 0, "these links are cut: n2-n3\n")
	c.expectCuts(t, "n1:", "n2:n3", "n3:")
}

func TestStart_DoesNotWaitForANodeThatOthersHaveCutOff(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	c.do(t, "kill", "n3").expect(t, 0)
	for _, node := range []string{"n1", "n2"} {
		c.send(t, node, "POST", "/v1/faults", `{"fault":"cut","peers":["n3"],"duration_ms":600000}`).expect(t, 200)
	}
	await(t, "a leader", func() bool { return c.status(t, "n1").Role == "leader" || c.status(t, "n2").Role == "leader" })
	c.do(t, "start", "n3").expect(t, 0, "these links are cut: n1-n3, n2-n3\n", " leads at ")
}

func TestPartition_IncludesANodeThatIsAddedLater(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	c.do(t, "isolate", "n3").expect(t, 0)
	c.do(t, "add").expect(t, 0)
	c.do(t, "status").expect(t, 0, "partitioned: n3 | n1 n2 n4")
	c.expectCuts(t, "n4:n3")

	// No other node has a cut to n4, so only n4 itself shows that the partition has ended.
	c.send(t, "n4", "DELETE", "/v1/faults", "").expect(t, 200)
	c.do(t, "restart", "n4").expect(t, 0, "these links are cut: n1-n3, n2-n3\n")
	c.expectCuts(t, "n4:")
}

func TestPartition_WithRolesAndNodesThatAreDown(t *testing.T) {
	if testing.Short() {
		t.Skip("runs about forty commands on five nodes")
	}
	c := newCluster(t)
	c.do(t, "start", "5").expect(t, 0)
	for line, message := range map[string]string{
		"partition n1,n7":          "has no node n7",
		"partition n1,n2 n3 n4,n5": "the other side would be empty",
		"resume leader":            "no node is paused",
		"partition follower,follower,follower,follower,follower": "no other running follower",
	} {
		c.do(t, strings.Fields(line)...).expect(t, 1, message)
	}
	c.do(t, "partition", ",").expect(t, 2, "needs the nodes of one side")
	c.do(t, "partition", "n1,n2", "n3,n4").expect(t, 2, "takes only one side")
	c.do(t, "isolate", "n1,n2").expect(t, 2, "use: partition n1,n2")
	c.expectCuts(t, "n1:", "n5:")

	r := c.do(t, "partition", "follower,leader", "follower")
	r.expect(t, 0)
	if side, _, _ := strings.Cut(strings.TrimPrefix(r.text, "partitioned the network: "), " |"); len(strings.Fields(side)) != 3 {
		t.Errorf("want three nodes on the first side:\n%s", r.text)
	}

	// A second partition replaces the first, also on nodes that are paused or dead at that moment.
	c.do(t, "pause", "n1").expect(t, 0)
	c.do(t, "kill", "n2").expect(t, 0)
	c.do(t, "start", "leader").expect(t, 1, "scripts/cluster.sh start n2")
	c.do(t, "isolate", "n1").expect(t, 0, "n1 | n2 n3 n4 n5")
	c.do(t, "resume", "n1").expect(t, 0)
	c.do(t, "start", "n2").expect(t, 0)
	c.expectCuts(t, "n1:n2,n3,n4,n5", "n2:n1", "n3:n1", "n4:n1", "n5:n1")
	c.do(t, "pause", "n1").expect(t, 0)
	c.do(t, "heal").expect(t, 0)
	c.do(t, "resume", "n1").expect(t, 0)
	c.expectCuts(t, "n1:", "n2:")

	// A partition that was healed through the API does not return with a restarted node.
	c.do(t, "isolate", "n1").expect(t, 0)
	c.do(t, "kill", "n1").expect(t, 0)
	for _, node := range []string{"n2", "n3", "n4", "n5"} {
		c.send(t, node, "DELETE", "/v1/faults", "").expect(t, 200)
	}
	c.do(t, "start", "n1").expect(t, 0)
	c.expectCuts(t, "n1:")

	c.do(t, "isolate", "n1").expect(t, 0)
	c.do(t, "restart").expect(t, 0, "the partition n1 | n2 n3 n4 n5 has ended")
	c.expectCuts(t, "n1:", "n2:")

	// The second kill waits for an election. After it, no side has a majority.
	c.do(t, "isolate", "follower").expect(t, 0)
	c.do(t, "kill", "leader").expect(t, 0)
	c.do(t, "kill", "leader").expect(t, 0)
	c.do(t, "kill", "leader").expect(t, 1, "no leader at the moment")
	c.do(t, "stop").expect(t, 0)
	c.do(t, "wipe").expect(t, 0)
	c.holdsOnly(t)
}
