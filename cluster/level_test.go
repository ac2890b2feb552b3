package cluster_test

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

// Slots need a newer log format (level 2), which every member must support. A member that has just
// stopped responding may come back with an older version, so the first slot is refused.
func TestUpgradeGate_MemberThatHasJustFallenSilent_BlocksTheFirstSlot(t *testing.T) {
	for name, silence := range map[string]func(*clustertest.Cluster, string){
		"stopped":  (*clustertest.Cluster).Stop,
		"isolated": (*clustertest.Cluster).Isolate,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.New(t, 3, clustertest.Options{})
				n1 := transfer(t, c, "n1")
				g := mustAcquire(t, n1, acquire("job", "bob", "1", time.Hour))
				time.Sleep(time.Second)
				silence(c, "n3")
				expectLimit(t, n1, slotRequest("alice", 2), cluster.NotUpgraded, "n3 does not respond")

				slot := slotRequest("alice", 2)
				slot.Wait = 0
				results, err := n1.Batch(ctx, []lease.Command{slot, slot, lease.Renew{Name: "job", Holder: "bob", Token: g.Token}})
				if err != nil || !asError(results[1].Err, new(*cluster.LimitError)) || results[2].Err != nil {
					t.Errorf("the batch returned %+v, %v; want the slots to be refused, and the renewal to succeed", results, err)
				}
			})
		})
	}
}

// The gate is in the proposer, so it also stops a command that does not come from a client's acquire.
func TestUpgradeGate_CoversEveryProposal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if cfg.ID == "n3" {
				cfg.ReportLevel(1)
			}
		}})
		n1 := transfer(t, c, "n1")
		err := n1.ProposeInTerm(n1.Raft().CurrentTerm(), lease.Admit{Name: "db"})
		if refusal := new(cluster.LimitError); !asError(err, &refusal) || refusal.Code != cluster.NotUpgraded {
			t.Errorf("proposing an Admit of level 2 returned %v, want %s", err, cluster.NotUpgraded)
		}
	})
}

func frequentSnapshots(cfg *cluster.Config) {
	cfg.SnapshotThreshold, cfg.SnapshotInterval, cfg.TrailingLogs = 1, time.Second, 0
}

func TestStoredLevel_IsRecordedBeforeTheFirstEntryWithSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{Configure: frequentSnapshots})
		leader := c.Leader()
		mustAcquire(t, leader, acquire("job", "bob", "1", time.Hour))
		time.Sleep(3 * time.Second)
		for _, id := range c.Running() {
			d := c.Disk(id)
			if level := d.Identity().Level; level != 0 {
				t.Errorf("without slots, %s has recorded level %d, which prevents a downgrade", id, level)
			}
			d.SetBefore(func(w clustertest.Write) error {
				if w == clustertest.WriteLog && d.Identity().Level != 2 {
					t.Errorf("%s stores the entry before it has recorded level 2", id)
				}
				return nil
			})
		}
		mustAcquire(t, leader, slotRequest("alice", 2))
	})
}

func TestStoredLevel_IsRecordedForTheSnapshotOfALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{Configure: frequentSnapshots})
		mustAcquire(t, c.Leader(), slotRequest("alice", 2))
		time.Sleep(3 * time.Second)
		c.Add("n2")
		n2 := c.Start("n2")
		c.Until("n2 has the slot", func() bool { return token(n2, "db~1") != 0 })
		if level := c.Disk("n2").Identity().Level; level != 2 {
			t.Errorf("n2 has recorded level %d, want 2", level)
		}
	})
}

// storedVersion returns the version in node.json, from which released versions decide whether they
// can open a data directory.
func storedVersion(t *testing.T, dir *cluster.Folder) int {
	t.Helper()
	var stored struct{ Version int }
	data, err := os.ReadFile(filepath.Join(dir.Path, "node.json"))
	if err := errors.Join(err, json.Unmarshal(data, &stored)); err != nil {
		t.Fatal(err)
	}
	return stored.Version
}

// The first version with slots did not record in node.json that its data needs level 2 of the log
// format. A node adds that level when it starts on such a directory.
func TestStoredLevel_IsAddedToTheDirectoryOfAnEarlierVersion(t *testing.T) {
	for name, tc := range map[string]struct{ bolt, inSnapshot bool }{
		"slots in segments":                 {},
		"slots in raft.db":                  {bolt: true},
		"slots in a snapshot":               {inSnapshot: true},
		"slots in a snapshot, with raft.db": {bolt: true, inSnapshot: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir := &cluster.Folder{Path: t.TempDir(), Logger: hclog.NewNullLogger(), Database: tc.bolt}
				c := clustertest.New(t, 1, clustertest.Options{Configure: func(cfg *cluster.Config) {
					if cfg.Disk = dir; tc.inSnapshot {
						frequentSnapshots(cfg)
					}
				}})
				slot := mustAcquire(t, c.Leader(), slotRequest("alice", 2))
				time.Sleep(3 * time.Second)
				c.Stop("n1")
				editIdentity(t, dir, func(id *cluster.Identity) { id.Level = 0 })
				if version := storedVersion(t, dir); version > 2 {
					t.Fatalf("without a level, node.json has version %d, want at most 2", version)
				}

				for range 2 {
					c.Start("n1")
					if version := storedVersion(t, dir); version != 3 {
						t.Errorf("node.json has version %d, want 3", version)
					}
					if live := token(c.Leader(), "db~1"); live != slot.Token {
						t.Errorf("the slot has token %d, want %d", live, slot.Token)
					}
					c.Stop("n1")
				}
			})
		})
	}
}

func TestStoredLevel_IsRecordedByARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := clustertest.New(t, 1, clustertest.Options{}).Leader()
		if version := storedVersion(t, restoreAs(t, "n1", backupOf(t, leader))); version != 2 {
			t.Errorf("without slots, node.json has version %d, want 2", version)
		}
		mustAcquire(t, leader, slotRequest("alice", 2))
		if version := storedVersion(t, restoreAs(t, "n1", backupOf(t, leader))); version != 3 {
			t.Errorf("with slots, node.json has version %d, want 3", version)
		}
	})
}

func TestStoredLevel_OfALaterVersion_IsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{})
		c.Leader()
		c.Stop("n1")
		editIdentity(t, c.Disk("n1"), func(id *cluster.Identity) { id.Level = lease.MaxLevel + 1 })
		if _, err := c.TryStart("n1"); err == nil || !strings.Contains(err.Error(), "start the node with a later version") {
			t.Errorf("the start returned %v, want a refusal of the level", err)
		}
	})
}

func TestStart_UnreadableNewestSnapshot_DoesNotFallBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := &cluster.Folder{Path: t.TempDir(), Logger: hclog.NewNullLogger()}
		c := clustertest.New(t, 1, clustertest.Options{Configure: func(cfg *cluster.Config) {
			cfg.Disk = dir
			frequentSnapshots(cfg)
		}})
		mustAcquire(t, c.Leader(), acquire("job", "bob", "1", time.Hour))
		time.Sleep(3 * time.Second)
		c.Stop("n1")

		stores, err := dir.Open()
		if err != nil {
			t.Fatal(err)
		}
		kept, err := stores.Snapshots.List()
		if err != nil || len(kept) == 0 {
			t.Fatalf("listing the snapshots returned %v, %v; want at least one", kept, err)
		}
		old := kept[0]
		_, addresses := raft.NewInmemTransport("")
		sink, err := stores.Snapshots.Create(old.Version, old.Index+10, old.Term, old.Configuration, old.ConfigurationIndex, addresses)
		if err != nil {
			t.Fatal(err)
		}
		_, err = sink.Write([]byte("leasehold snapshot\x63"))
		if err := errors.Join(err, sink.Close(), stores.Close()); err != nil {
			t.Fatal(err)
		}
		if _, err := c.TryStart("n1"); err == nil || !strings.Contains(err.Error(), "unsupported snapshot version 99") {
			t.Errorf("the start returned %v, want a refusal of the snapshot", err)
		}
	})
}
