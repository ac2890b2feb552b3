package main

import "testing"

func TestHealthyLeader_RequiresThatAllHaveCaughtUp(t *testing.T) {
	leader, follower := status{leads: true, term: 2, applied: 9}, status{term: 2, applied: 9}
	if got, err := healthyLeader([]status{follower, leader, follower}); got != 1 || err != nil {
		t.Errorf("the leader of a healthy cluster is %d, %v; want 1", got, err)
	}
	for name, all := range map[string][]status{
		"no leader":   {follower, follower, follower},
		"two leaders": {{leads: true, term: 1, applied: 9}, leader, follower},
		"an old term": {leader, follower, {term: 1, applied: 9}},
		"a short log": {leader, follower, {term: 2, applied: 8}},
	} {
		if _, err := healthyLeader(all); err == nil {
			t.Errorf("a cluster with %s counts as healthy", name)
		}
	}
}

func TestParseSrvr_ReadsRoleAndEpoch(t *testing.T) {
	got, err := parseSrvr("Zookeeper version: 3.8.0\nOutstanding: 0\nZxid: 0x30000001a\nMode: leader\nNode count: 5\n")
	if want := (status{leads: true, term: 3, applied: 0x30000001a}); got != want || err != nil {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	if _, err := parseSrvr("This ZooKeeper instance is not currently serving requests\n"); err == nil {
		t.Error("a node that does not serve has a status")
	}
}
