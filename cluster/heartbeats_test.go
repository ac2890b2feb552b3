package cluster_test

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/fsm"
)

// A leader that receives a heartbeat with a newer term appends no more entries. In particular, it
// must not append an entry with the newer term, which could conflict with an entry of that term's
// real leader at the same index.
func TestCluster_HeartbeatOfANewerTerm_AppendsNoEntryInThatTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stored storedAcquires
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			cfg.Disk = recordedDisk{cfg.Disk, &stored}
		}})
		old, next := c.Leader(), c.Follower()
		mustAcquire(t, old, acquire("before", "h", "1", time.Hour))
		time.Sleep(time.Second)
		term := old.Status().Term
		if err := next.Heartbeat(old, term+1); err != nil {
			t.Fatal(err)
		}
		old.Raft().Apply(fsm.EncodeCommand(acquire("late", "h", "1", time.Hour)), time.Second).Error()
		stored.mu.Lock()
		defer stored.mu.Unlock()
		if len(stored.terms) == 0 || slices.Max(stored.terms) > term {
			t.Errorf("acquires were stored with the terms %v, want at least one and none above term %d", stored.terms, term)
		}
	})
}

// storedAcquires records the term of every acquire that any node has stored in its log.
type storedAcquires struct {
	mu    sync.Mutex
	terms []uint64
}

type recordedDisk struct {
	cluster.Disk
	stored *storedAcquires
}

func (d recordedDisk) Open() (*cluster.Stores, error) {
	s, err := d.Disk.Open()
	if err == nil {
		s.Log = recordedLog{s.Log, d.stored}
	}
	return s, err
}

type recordedLog struct {
	raft.LogStore
	stored *storedAcquires
}

func (l recordedLog) StoreLogs(logs []*raft.Log) error {
	l.stored.mu.Lock()
	for _, e := range logs {
		if e.Type == raft.LogCommand && fsm.KindName(e.Data) == "acquire" {
			l.stored.terms = append(l.stored.terms, e.Term)
		}
	}
	l.stored.mu.Unlock()
	return l.LogStore.StoreLogs(logs)
}

// A heartbeat from the old leader arrives while a candidate is saving its new term. It must not
// restore the old term: the candidate votes in the new term, and would refuse to start with an older
// term on its disk.
func TestCluster_HeartbeatDuringAnElection_KeepsTheTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var armed atomic.Bool
		begun, terms := make(chan string, 1), make(map[string]*slowTerms)
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			cfg.FastFailover = false // In a fast failover, the candidate does not yield to heartbeats.
			terms[cfg.ID] = &slowTerms{Disk: cfg.Disk, writing: make(chan struct{}, 1), begins: func() {
				if armed.CompareAndSwap(true, false) {
					begun <- cfg.ID
					time.Sleep(50 * time.Millisecond)
				}
			}}
			cfg.Disk = terms[cfg.ID]
		}})
		leader := c.Leader()
		time.Sleep(3 * time.Second)
		oldTerm := leader.Status().Term
		armed.Store(true)
		c.Isolate(leader.ID())
		c.Until("a candidate begins to save its term", func() bool { return len(begun) > 0 })
		candidate := <-begun
		c.Heal()
		synctest.Wait() // Delayed messages may change the role of the leader, which would abort its dial.
		// The leader may have stepped down by now, so the test sends the heartbeat on its behalf.
		if err := leader.Heartbeat(c.Node(candidate), oldTerm); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		disk := terms[candidate]
		disk.writing <- struct{}{} // Block further writes while the test reads saved.
		saved := slices.Clone(disk.saved)
		<-disk.writing
		for i, term := range saved {
			if i > 0 && term < saved[i-1] {
				t.Errorf("%s has saved the terms %v, want them never to decrease", candidate, saved)
			}
		}
		if term := c.Node(candidate).Status().Term; term < saved[len(saved)-1] {
			t.Errorf("%s is in term %d, which is below the last of its saved terms %v", candidate, term, saved)
		}
	})
}

// slowTerms is a disk that records every saved term, and lets a test delay those writes.
type slowTerms struct {
	cluster.Disk
	writing chan struct{} // semaphore that allows one write at a time, as a file does
	begins  func()        // called before a term is saved
	saved   []uint64      // all saved terms, in order
}

func (d *slowTerms) Open() (*cluster.Stores, error) {
	s, err := d.Disk.Open()
	if err == nil {
		s.Stable = &slowStable{s.Stable, d}
	}
	return s, err
}

type slowStable struct {
	raft.StableStore
	disk *slowTerms
}

func (s *slowStable) SetUint64(key []byte, v uint64) error {
	s.disk.writing <- struct{}{}
	defer func() { <-s.disk.writing }()
	if string(key) == "CurrentTerm" {
		s.disk.begins()
		s.disk.saved = append(s.disk.saved, v)
	}
	return s.StableStore.SetUint64(key, v)
}
