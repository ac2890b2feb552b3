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

// LevelOf and KindName need only the header, and accept data that ends within the header.
func TestHeader_IsEnoughForLevelAndKind(t *testing.T) {
	admit := string(fsm.EncodeCommand(lease.Admit{Name: "a"}))
	for _, test := range []struct {
		data, kind string
		level      int
	}{
		{"", "unknown", 1},
		{admit[:1], "unknown", 1},
		{admit[:2], "admit", 2},
		{"leasehold snapshot", "unknown", 1},
		{"leasehold snapshot\x03", "unknown", 2},
	} {
		if kind, level := fsm.KindName([]byte(test.data)), fsm.LevelOf([]byte(test.data)); kind != test.kind || level != test.level {
			t.Errorf("%q has the kind %s and level %d, want %s and %d", test.data, kind, level, test.kind, test.level)
		}
	}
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
