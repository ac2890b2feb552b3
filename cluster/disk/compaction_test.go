package disk

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// newBoltLog returns a Bolt log store that contains the entries from 11 to last.
func newBoltLog(t *testing.T, last uint64) *raftboltdb.BoltStore {
	t.Helper()
	log, err := raftboltdb.New(raftboltdb.Options{Path: filepath.Join(t.TempDir(), "raft.db"), NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { log.Close() })
	var entries []*raft.Log
	for i := uint64(11); i <= last; i++ {
		entries = append(entries, &raft.Log{Index: i, Term: 2, Data: []byte("data")})
	}
	if err := log.StoreLogs(entries); err != nil {
		t.Fatal(err)
	}
	return log
}

// deleteInSteps deletes exactly the requested range, however many steps that takes.
func TestDeleteInSteps_DeletesExactlyTheRange(t *testing.T) {
	const last = 11 + 2*compactionStep
	for _, test := range []struct{ first, last, begins, ends uint64 }{
		{11, 10 + compactionStep, 11 + compactionStep, last},
		{11, 11 + compactionStep, 12 + compactionStep, last},
		{11, last - 1, last, last},
		{1, last - 7, last - 6, last}, // Raft requests this when it does not know the first index
		{5000, last, 11, 4999},
		{11, last, 0, 0},
		{3, 9, 11, last},
	} {
		t.Run(fmt.Sprint(test.first, " to ", test.last), func(t *testing.T) {
			log := newBoltLog(t, last)
			if err := deleteInSteps(log, test.first, test.last, log.DeleteRange); err != nil {
				t.Fatal(err)
			}
			begins, _ := log.FirstIndex()
			ends, _ := log.LastIndex()
			if begins != test.begins || ends != test.ends {
				t.Errorf("the remaining entries are %d to %d, want %d to %d", begins, ends, test.begins, test.ends)
			}
		})
	}
}

// New entries can be written between the steps of a long compaction.
func TestDeleteInSteps_AllowsWritesBetweenSteps(t *testing.T) {
	const last = 11 + 8*compactionStep
	log := newBoltLog(t, last)
	next, between := uint64(last+1), 0 // between counts the writes after the first step
	err := deleteInSteps(log, 11, last-1, func(from, to uint64) error {
		if begins, err := log.FirstIndex(); err == nil && begins > 11 {
			between++
		}
		if err := log.StoreLog(&raft.Log{Index: next, Term: 2}); err != nil {
			return err
		}
		next++
		return log.DeleteRange(from, to)
	})
	if err != nil || between != 7 {
		t.Errorf("%d entries were written between the 8 steps, want 7: %v", between, err)
	}
	if begins, err := log.FirstIndex(); err != nil || begins != last {
		t.Errorf("the log begins at %d, want %d: %v", begins, last, err)
	}
}
