package cluster_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/transport/memory"
)

// hangingDisk makes all writes of one kind block after hang is called, until resume is called.
func hangingDisk(d *clustertest.Disk, kind clustertest.Write) (hang, resume func()) {
	hangs, ends := make(chan struct{}), make(chan struct{})
	d.Before = func(w clustertest.Write) error {
		select {
		case <-hangs:
			if w == kind {
				<-ends
			}
		default:
		}
		return nil
	}
	return func() { close(hangs) }, func() { close(ends) }
}

// A leader whose disk hangs would keep its leadership, because other goroutines send the heartbeats.
// It must stop itself, so that another node serves within 15 seconds. The node can be restarted when
// its disk works again.
func TestCluster_HungDiskOfTheLeader_AnotherServes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Prepare(t, 3, clustertest.Options{})
		hang, resume := make(map[string]func()), make(map[string]func())
		for _, id := range []string{"n1", "n2", "n3"} {
			hang[id], resume[id] = hangingDisk(c.Disk(id), clustertest.WriteLog)
			c.Start(id)
		}
		old := c.Leader()
		mustAcquire(t, old, acquire("l", "gone", "1", 2*time.Second)) // never renewed
		hang[old.ID()]()
		hung := time.Now()
		go old.Acquire(ctx, acquire("other", "h", "1", time.Minute)) // a write that hangs
		<-old.Failed()
		if err := old.Err(); !strings.Contains(err.Error(), "the disk hangs") {
			t.Errorf("the leader stopped with %v, want an error that the disk hangs", err)
		}
		next := c.Leader(others(c, old.ID())...)
		wait := waitFor("l", "next", time.Minute, time.Minute)
		if _, err := next.Acquire(ctx, wait); err != nil {
			t.Errorf("acquiring the expired lease from the new leader failed: %v", err)
		}
		if took := time.Since(hung); took > 15*time.Second {
			t.Errorf("the cluster was unavailable for %v, want at most 15s", took)
		}
		resume[old.ID()]()
		time.Sleep(time.Second)
		c.Close(old.ID())
		c.Start(old.ID())
	})
}

// If the disk hangs while a node starts, Open returns an error instead of blocking forever.
func TestOpen_HungDisk_Refuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, net := clustertest.NewDisk(), memory.New()
		hang, resume := hangingDisk(disk, clustertest.WriteIncarnation)
		hang()
		if _, err := cluster.Open(singleNodeConfig(disk, net)); err == nil || !strings.Contains(err.Error(), "the disk hangs") {
			t.Errorf("Open returned %v, want an error that the disk hangs", err)
		}
		resume()
	})
}

// A node that cannot save its term during its start must report the error. A failed write of the
// term ends the calling goroutine, which must not be the goroutine that called Open.
func TestOpen_TermNotSaved_Returns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, net := clustertest.NewDisk(), memory.New()
		node, err := cluster.Open(singleNodeConfig(disk, net))
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if err := node.Close(); err != nil {
			t.Fatal(err)
		}
		disk.Before = func(w clustertest.Write) error {
			if w == clustertest.WriteTerm {
				return errFull
			}
			return nil
		}
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			node = nil
			node, err = cluster.Open(singleNodeConfig(disk, net))
		}()
		<-ended
		if err != nil {
			return // Open itself has reported the error.
		}
		if node == nil {
			t.Fatal("the goroutine that called Open ended without a result")
		}
		<-node.Failed() // Otherwise the node fails when it starts an election.
		if err := node.Err(); !strings.Contains(err.Error(), errFull.Error()) {
			t.Errorf("the node stopped with %v, want %v", err, errFull)
		}
		node.Close()
	})
}

var errFull = errors.New("no space left on device")

// singleNodeConfig returns the configuration of a cluster with one node.
func singleNodeConfig(disk cluster.Disk, net *memory.Network) cluster.Config {
	cfg := cluster.DefaultConfig()
	cfg.ID, cfg.Address, cfg.Founders = "n1", "n1:8000", []cluster.Peer{{ID: "n1", Address: "n1:8000"}}
	cfg.Disk, cfg.Network, cfg.Logger = disk, net.Host("n1:8000"), hclog.NewNullLogger()
	return cfg
}
