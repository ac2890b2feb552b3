package cluster_test

import (
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

// A command that a leader accepted in one term must not be appended in a later term, even if the
// same node is the leader again. The command may be delayed in the node's own queue, or after the
// node has checked its term for the last time.
func TestNode_CommandOfEarlierTerm_IsNeverAppended(t *testing.T) {
	for _, delayed := range []string{"before the check", "after the check"} {
		t.Run(delayed, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.New(t, 3, clustertest.Options{})
				n := c.Leader()
				earlier := n.Status().Term
				transfer(t, c, others(c, n.ID())[0])
				g := mustAcquire(t, c.Leader(), acquire("l", "a", "successor", time.Hour))
				n = transfer(t, c, n.ID())
				term := n.Status().Term

				late := lease.Acquire{Name: "l", Holder: "a", RequestID: "late", TTL: time.Hour, Reclaim: true}
				submit := n.ProposeInTerm
				if delayed == "after the check" {
					submit = n.ApplyInTerm
				}
				if err := submit(earlier, late); err == nil {
					t.Error("a command from an earlier term was applied")
				}
				time.Sleep(5 * time.Second)
				if live := token(c.Leader(), "l"); live != g.Token {
					t.Errorf("token %d is live, want %d", live, g.Token)
				}
				if now := c.Leader().Status().Term; delayed == "before the check" && now != term {
					t.Errorf("the term rose from %d to %d, although the node could drop the command", term, now)
				}
			})
		})
	}
}
