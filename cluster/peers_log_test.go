package cluster_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
)

func TestLog_NamesAPeerOnceWhenItReturnsAfterALongSilence(t *testing.T) {
	for silence, want := range map[time.Duration]int{time.Second: 0, 10 * time.Second: 1} {
		synctest.Test(t, func(t *testing.T) {
			lines := make(logLines, 10_000)
			configure := func(cfg *cluster.Config) { cfg.Logger = hclog.New(&hclog.LoggerOptions{Name: cfg.ID, Output: lines}) }
			c := clustertest.New(t, 3, clustertest.Options{Configure: configure})
			leader, follower := c.Leader().ID(), c.Follower().ID()
			c.Crash(follower)
			time.Sleep(silence)
			c.Start(follower)
			time.Sleep(10 * time.Second)
			log := ""
			for len(lines) > 0 {
				log += <-lines
			}
			if got := strings.Count(log, leader+": a peer responds again: node="+follower); got != want {
				t.Errorf("after a silence of %v, %s logged the return of %s %d times, want %d:\n%s", silence, leader, follower, got, want, log)
			}
		})
	}
}
