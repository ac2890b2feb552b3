package gateway

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/cluster/clustertest"
	"leasehold/httpapi/wire"
)

func TestDirectory_LeaderIsNotReplacedByItsOwnAlias(t *testing.T) {
	withAliases := func(c *Config) {
		c.Servers = []string{"n1.localhost:8000", "n2.localhost:8000", "n3.localhost:8000"}
		dial := c.Dial
		c.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			return dial(ctx, network, strings.Replace(address, ".localhost", "", 1))
		}
	}
	inWorld(t, options{gateway: withAliases}, func(w *world) {
		w.expect(200, "", "POST /v1/acquire", alice)
		w.begin(w.t.Context(), "POST /v1/acquire", bobWaits)
		time.Sleep(time.Second)
		synctest.Wait()
		w.Net.Delay(clustertest.AddressOf(w.Leader().ID()), gatewayAddress, 1200*time.Millisecond)
		time.Sleep(15 * time.Second)
		w.expect(200, `"waiters":1`, "GET /v1/leases/job", "")
	})
}

func TestDirectory_ChoosesTheLeaderAlthoughTheFollowersRespondFirst(t *testing.T) {
	inWorld(t, options{}, func(w *world) {
		leader := w.Leader().ID()
		w.Net.Delay(clustertest.AddressOf(leader), gatewayAddress, 10*time.Millisecond)
		w.expect(200, `"role":"leader"`, "GET /v1/status", "")
	})
}

// The first leader that responds may have been replaced, so its response alone decides nothing.
func TestDirectory_MajorityNeedsTwoOfThreeMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDirectory(Config{Servers: []string{"n1:8000", "n2:8000", "n3:8000"}, Logger: hclog.NewNullLogger()})
		defer d.close()
		for _, address := range d.cfg.Servers {
			d.members = append(d.members, wire.Node{Address: address})
		}
		for i, want := range []bool{false, true} {
			d.nodes[d.cfg.Servers[i]].respondedAt = time.Now()
			if got := d.majorityRespondsLocked(); got != want {
				t.Errorf("after %d of 3 members have responded, majorityRespondsLocked returns %v, want %v", i+1, got, want)
			}
		}
	})
}

func TestDirectory_ExplainsThatMostServersAreNotMembers(t *testing.T) {
	inWorld(t, options{gateway: func(c *Config) { c.Servers = []string{"n3:8000", "gone:8000"} }}, func(w *world) {
		w.expect(503, "most of its servers are down or are not members", "POST /v1/acquire", alice)
	})
}

// The life is the value of the life header, which distinguishes a cluster from its restored copies.
// A proxy may drop that header. The gateway keeps the first life that it sees.
func TestDirectory_KeepsTheFirstLifeThatANodeReports(t *testing.T) {
	d := newDirectory(Config{Servers: []string{"n1:8000"}, Logger: hclog.NewNullLogger()})
	defer d.close()
	status := &wire.Status{ID: "n1", Address: "n1:8000"}
	for _, life := range []string{"", "first", "restored"} {
		d.record(d.nodes["n1:8000"], apiKey{}, report{origin{"c", life}, status}, nil)
	}
	if got, want := d.cluster(), (origin{"c", "first"}); got != want {
		t.Errorf("the gateway's cluster is %v, want %v", got, want)
	}
}
