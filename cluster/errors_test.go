package cluster_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
)

// Another node serves requests in each of these states, so the follower must speak only of itself.
func TestNotServing_ClaimsOnlyWhatTheNodeKnows(t *testing.T) {
	for name, test := range map[string]struct {
		cut  func(c *clustertest.Cluster, follower, leader string)
		want string
	}{
		"connected": {func(*clustertest.Cluster, string, string) {}, "this node follows LEADER at "},
		"isolated": {
			func(c *clustertest.Cluster, follower, _ string) { c.Isolate(follower) },
			"SELF reaches 1 of 3 voters [SELF], but a majority is 2; if a majority is connected elsewhere, it can still grant and expire leases",
		},
		"cut off from the leader": {
			func(c *clustertest.Cluster, follower, leader string) { c.Cut(leader, follower) },
			"SELF knows no leader and cannot reach LEADER; an election may be in progress, or another node may still lead",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.New(t, 3, clustertest.Options{})
				leader, follower := c.Leader(), c.Follower()
				time.Sleep(time.Second)
				test.cut(c, follower.Status().ID, leader.Status().ID)
				time.Sleep(3 * time.Second)
				mustAcquire(t, leader, acquire("job", "h", "1", time.Minute))
				want := strings.NewReplacer("SELF", follower.Status().ID, "LEADER", leader.Status().ID).Replace(test.want)
				if _, _, err := follower.Lease(ctx, "job", cluster.Linearizable); !strings.HasPrefix(fmt.Sprint(err), want) {
					t.Errorf("a read at the follower returned %q, want %q", err, want)
				}
				c.Heal()
			})
		})
	}
}

// logLines sends each line of a log to a channel.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

func TestLog_NamesEachSeriesOfPreVotesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lines := make(logLines, 10_000)
		configure := func(cfg *cluster.Config) { cfg.Logger = hclog.New(&hclog.LoggerOptions{Name: cfg.ID, Output: lines}) }
		c := clustertest.New(t, 3, clustertest.Options{Configure: configure})
		term, follower := c.Leader().Status().Term, c.Follower().Status().ID
		want := fmt.Sprintf("asking for pre-votes for term %d; the term stays %d until", term+1, term)
		for isolation := range 2 {
			time.Sleep(8 * time.Second)
			for len(lines) > 0 {
				<-lines
			}
			c.Isolate(follower)
			time.Sleep(12 * time.Second)
			log := ""
			for len(lines) > 0 {
				log += <-lines
			}
			rounds, failures := strings.Count(log, "entering candidate state"), strings.Count(log, "failed to make requestVote RPC")
			if strings.Count(log, want) != 1 || rounds < 5 || failures == 0 || strings.Count(log, `error="pre-vote: `) != failures {
				t.Errorf("in isolation %d, want several rounds, %q once, and errors that name the pre-vote; the log is:\n%s", isolation, want, log)
			}
			c.Heal()
		}
	})
}
