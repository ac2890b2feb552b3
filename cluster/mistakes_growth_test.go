package cluster_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster/clustertest"
)

// These tests continue mistakes_test.go, for a cluster that has formed and now grows.

// addSpare starts a cluster and the node s1, which stays a nonvoter. It returns the list of all members.
func (r *room) addSpare(list string) string {
	r.startGroup(list)
	r.expectCluster(list, "at first")
	r.start("d1:1", command{id: "s1", address: "d1:1", join: "a1:1"})
	r.expectCluster(list+",s1=d1:1", "with a nonvoter")
	return list + ",s1=d1:1"
}

// In each row, the operator copies the command of s1 to the machine d2, and does not change all of it.
func TestGrowth_OneMistake_StopsOnlyThatNode(t *testing.T) {
	const repeatedID, repeatedAddress = "s1 is a member with another data directory", "d1:1 is the address of the member s1"
	for name, tt := range map[string]struct {
		mistake command
		says    string
	}{
		"repeated ID":             {command{id: "s1", address: "d2:1", join: "a1:1"}, repeatedID},
		"repeated address":        {command{id: "s2", address: "d1:1", join: "a1:1", bind: true}, repeatedAddress},
		"repeated ID and address": {command{id: "s1", address: "d1:1", join: "a1:1", bind: true}, repeatedID},
	} {
		for _, list := range []string{"n1=a1:1", ourList} {
			// Without a pause, the leader has admitted s1, but has not sent it a regular probe yet.
			for _, pause := range []time.Duration{0, 5 * time.Second} {
				t.Run(fmt.Sprintf("%s/%s/after %v", name, list, pause), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						r := newRoom(t)
						r.startGroup(list)
						r.expectCluster(list, "at first")
						r.start("d1:1", command{id: "s1", address: "d1:1", join: "a1:1"})
						for deadline := time.Now().Add(10 * time.Second); !strings.Contains(r.screen("d1:1"), "admitted"); time.Sleep(time.Millisecond) {
							if time.Now().After(deadline) {
								t.Fatalf("s1 has not been admitted:\n%s", r.screen("d1:1"))
							}
						}
						time.Sleep(pause)
						r.start("d2:1", tt.mistake)
						time.Sleep(10 * time.Second)
						r.expectScreen("d2:1", tt.says+". That member is running, so correct", "!admitted", "!members remove")
						r.expectCluster(list+",s1=d1:1", "beside the mistaken node")

						r.stop("d2:1")
						r.start("d2:1", command{id: "s2", address: "d2:1", join: "a1:1"})
						r.expectCluster(list+",s1=d1:1,s2=d2:1", "after the correction")
					})
				})
			}
		}
	}
}

func TestGrowth_SilentNonvoter_IsReplacedWithoutACommand(t *testing.T) {
	for _, next := range []string{"s1=d1:1", "s1=d2:1", "s2=d1:1"} {
		synctest.Test(t, func(t *testing.T) {
			r := newRoom(t)
			r.addSpare(ourList)
			r.stop("d1:1")
			id, address, _ := strings.Cut(next, "=")
			r.start(address, command{id: id, address: address, join: "a1:1", disk: clustertest.NewDisk()})
			r.expectCluster(ourList+","+next, "after the replacement")
			r.expectScreen(address, "!That member", "!members remove")
		})
	}
}

// The applicant has the ID of a silent nonvoter, and the address of a running nonvoter.
func TestGrowth_OneOfTwoNonvotersRuns_NeitherIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoom(t)
		r.addSpare(ourList)
		r.stop("d1:1")
		r.start("d2:1", command{id: "s2", address: "d2:1", join: "a1:1"})
		time.Sleep(5 * time.Second)
		r.start("d3:1", command{id: "s1", address: "d2:1", join: "a1:1", bind: true})
		time.Sleep(5 * time.Second)
		r.expectScreen("d3:1", "d2:1 is the address of the member s2. That member is running")
		if got, want := suffrages(r.nodes["a1:1"]), "n1 voter, n2 voter, n3 voter, s1 nonvoter, s2 nonvoter"; got != want {
			t.Errorf("the members are %s, want %s", got, want)
		}
	})
}

func TestGrowth_IDOfARunningNonvoterAtASilentVotersAddress_IsAdvisedNoRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoom(t)
		r.addSpare(ourList)
		r.stop("a3:1")
		time.Sleep(5 * time.Second)
		r.start("a3:1", command{id: "s1", address: "a3:1", join: "a1:1", disk: clustertest.NewDisk()})
		time.Sleep(5 * time.Second)
		r.expectScreen("a3:1", "s1 is a member with another data directory. That member is running", "!members remove")
	})
}

// The link to the nonvoter is slow, so a probe for each duplicate would delay all other changes.
func TestGrowth_DuplicatesOfASlowNonvoter_DoNotHoldUpAnotherJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoom(t)
		r.addSpare("n1=a1:1")
		r.net.Delay("a1:1", "d1:1", 199*time.Millisecond)
		r.net.Delay("d1:1", "a1:1", 199*time.Millisecond)
		for _, machine := range []string{"e1:1", "e2:1", "e3:1", "e4:1", "e5:1", "e6:1"} {
			r.start(machine, command{id: "s1", address: machine, join: "a1:1"})
		}
		time.Sleep(3 * time.Second)
		r.start("d2:1", command{id: "s2", address: "d2:1", join: "a1:1"})
		time.Sleep(time.Second)
		r.expectScreen("d2:1", "admitted to a cluster")
		r.expectScreen("e1:1", "That member is running", "!admitted")
	})
}

func TestGrowth_OnlyVoterTakesTheAddressOfARunningNonvoter_DoesNotStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoom(t)
		all := r.addSpare("n1=a1:1")
		r.stop("a1:1")
		r.start("a1:1", command{id: "n1", address: "d1:1", bind: true})
		time.Sleep(5 * time.Second)
		r.expectScreen("a1:1", "s1 is running at d1:1, so correct --address")

		r.stop("a1:1")
		r.start("a1:1", command{id: "n1", address: "a1:1"})
		r.expectCluster(all, "after the correction")
	})
}

func TestGrowth_Nonvoter_IsPromisedOnlyAPromotionThatCanHappen(t *testing.T) {
	for list, want := range map[string]string{
		"n1=a1:1":                            "becomes a voter once a third node has joined and caught up",
		ourList:                              "replaces the next voter that is removed",
		ourList + ",n4=a4:1,n5=a5:1,n6=a6:1": "becomes a voter only when fewer than five voters remain",
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRoom(t)
			r.addSpare(list)
			time.Sleep(5 * time.Second)
			members := r.nodes[r.nodes["a1:1"].Status().Leader.Address].Members().Members
			if got := members[len(members)-1].Waiting; got != want {
				t.Errorf("with the voters %s, the leader says that s1 %q, want %q", list, got, want)
			}
		})
	}
}

// The only voter has a new address in both flags. Its list differs from its data, and still keeps other nodes out.
func TestGrowth_ShortListAfterAMove_IsNotCalledIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoom(t)
		r.isOffLoopback = true
		r.startGroup("n1=a1:1")
		r.expectCluster("n1=a1:1", "at first")
		r.stop("a1:1")
		r.start("b1:1", command{id: "n1", address: "b1:1", list: "n1=b1:1", disk: r.disks["a1:1"]})
		r.start("d1:1", command{id: "s1", address: "d1:1", join: "b1:1"})
		time.Sleep(5 * time.Second)
		r.expectScreen("d1:1", "restart n1 without --cluster")
		r.expectScreen("b1:1", "an address has changed", "!ignored")
	})
}
