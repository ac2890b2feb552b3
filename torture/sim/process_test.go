package sim

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/torture/internal/oracle"
)

// If a process crashes during a write, the disk has either the whole write or none of it, and all
// later writes fail. The next process finds the log as the crash left it.
func TestProcess_CrashDuringAWrite(t *testing.T) {
	for _, test := range []struct {
		at   moment
		left uint64
	}{{before, 2}, {within, 2}, {after, 3}} {
		synctest.Test(t, func(t *testing.T) {
			disk, cuts := clustertest.NewDisk(), 0
			p := newProcess(1, hooks{cut: func() { cuts++ }, faultsAllowed: func() bool { return false }})
			s, err := (&crashableDisk{disk, p, oracle.New().Start("n1")}).Open()
			if err != nil {
				t.Fatal(err)
			}
			crash := &crashPoint{moment: test.at}
			crash.skip.Store(2)
			p.crashPoint.Store(crash)
			for i := uint64(1); i <= 5; i++ {
				if err := s.Log.StoreLog(&raft.Log{Index: i, Term: 1}); errors.Is(err, errDead) != (i > 2) {
					t.Errorf("StoreLog of entry %d returned %v, want errDead from entry 3 on", i, err)
				}
			}
			if err := s.Save(cluster.Identity{ID: "n1"}); !errors.Is(err, errDead) || disk.Identity().ID != "" || cuts != 1 {
				t.Errorf("after the crash, Save returned %v and the process was disconnected %d times; want errDead, no saved identity and 1", err, cuts)
			}
			disk.Release()
			s, err = disk.Open()
			if err != nil {
				t.Fatal(err)
			}
			if last, _ := s.Log.LastIndex(); last != test.left {
				t.Errorf("the log ends at %d, want %d", last, test.left)
			}
		})
	}
}

// The simulated disk provokes a race between reads and a truncation: a read of the last entry that is
// being deleted waits until the deletion has finished, and then fails.
func TestProcess_ReadsWhileTruncating(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProcess(1, hooks{faultsAllowed: func() bool { return false }})
		s, err := (&crashableDisk{clustertest.NewDisk(), p, oracle.New().Start("n1")}).Open()
		if err != nil {
			t.Fatal(err)
		}
		for i := uint64(1); i <= 4; i++ {
			if err := s.Log.StoreLog(&raft.Log{Index: i, Term: 1}); err != nil {
				t.Fatal(err)
			}
		}
		deleted := make(chan error)
		go func() { deleted <- s.Log.DeleteRange(1, 3) }()
		synctest.Wait()
		begun := time.Now()
		for _, read := range []struct {
			index uint64
			want  error
			waits bool
		}{{2, nil, false}, {3, raft.ErrLogNotFound, true}, {4, nil, true}} {
			err := s.Log.GetLog(read.index, new(raft.Log))
			if waits := time.Since(begun) > 0; !errors.Is(err, read.want) || waits != read.waits {
				t.Errorf("GetLog(%d) returned %v after %v, want %v (delayed: %v)", read.index, err, time.Since(begun), read.want, read.waits)
			}
		}
		if err := <-deleted; err != nil {
			t.Error(err)
		}
	})
}
