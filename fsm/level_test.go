package fsm_test

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"leasehold/fsm"
	"leasehold/lease"
)

func TestLevelOf_AgreesWithTheDecodedData(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := anyCommand.Draw(t, "command")
		if got, want := fsm.LevelOf(fsm.EncodeCommand(c)), lease.LevelOf(c); got != want {
			t.Fatalf("the entry has level %d, want %d", got, want)
		}
		var table lease.Table
		table.Apply(lease.Entry{Index: 1, Term: 1}, c)
		var snapshot bytes.Buffer
		if err := fsm.WriteSnapshot(&snapshot, table.Snapshot()); err != nil {
			t.Fatal(err)
		}
		if got := fsm.LevelOf(snapshot.Bytes()); got != table.Level() {
			t.Fatalf("the snapshot has level %d, want %d", got, table.Level())
		}
	})
}

func TestMachine_SnapshotOfAnUnknownVersion_StopsTheMachine(t *testing.T) {
	var failure error
	m := fsm.New(fsm.Config{Fail: func(err error) { failure = err }})
	var older bytes.Buffer
	if err := fsm.WriteSnapshot(&older, m.State()); err != nil {
		t.Fatal(err)
	}
	if err := m.Restore(io.NopCloser(strings.NewReader("leasehold snapshot\x63"))); err == nil || failure == nil {
		t.Fatalf("Restore returned %v and reported the failure %v, want two errors", err, failure)
	}
	if err := m.Restore(io.NopCloser(&older)); err == nil {
		t.Error("the machine has fallen back to an older snapshot")
	}
}
