package fsm_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/fsm"
	"leasehold/lease"
)

// releasedEntry is a log entry together with the state that commit 096eb61 computed from it.
type releasedEntry struct {
	log         raft.Log
	stateHash   uint64
	snapshotSum []byte // a prefix of the SHA-256 of the snapshot
}

// releasedLog reads the output of testdata/096eb61/generate.go.
func releasedLog(t *testing.T) []releasedEntry {
	t.Helper()
	text, err := os.ReadFile("testdata/096eb61/log.txt")
	if err != nil {
		t.Fatal(err)
	}
	var entries []releasedEntry
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		var e releasedEntry
		var millis int64
		_, err := fmt.Sscanf(line, "%d %d %d %x %x %x", &e.log.Index, &e.log.Term, &millis, &e.log.Data, &e.stateHash, &e.snapshotSum)
		if err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		e.log.AppendedAt = time.UnixMilli(millis)
		entries = append(entries, e)
	}
	return entries
}

// After every entry of a log written by commit 096eb61, the state hash and the snapshot bytes
// equal the values that the code of that commit produced.
func TestReleasedLog_StateHashAndSnapshotBytesAreUnchanged(t *testing.T) {
	m := fsm.New(fsm.Config{Fail: noFailure(t)})
	for _, e := range releasedLog(t) {
		m.Apply(&e.log)
		state, sum := m.State(), sha256.New()
		if state.Hash != e.stateHash {
			t.Fatalf("index %d: state hash is %016x, want %016x", e.log.Index, state.Hash, e.stateHash)
		}
		if err := fsm.WriteSnapshot(sum, state); err != nil {
			t.Fatal(err)
		}
		if got := sum.Sum(nil); !bytes.HasPrefix(got, e.snapshotSum) {
			t.Fatalf("index %d: snapshot has SHA-256 %x, want prefix %x", e.log.Index, got, e.snapshotSum)
		}
	}
	if ended := m.State().EndedEver; ended <= lease.EndedKept {
		t.Errorf("only %d grants ended, so the ring of ended grants did not wrap", ended)
	}
}

// The released log contains every command, reason and refusal of its release, and today's code
// encodes each command to the same bytes. This test also fails if a stored string is reworded.
func TestReleasedLog_CoversEveryCommandAndReason(t *testing.T) {
	m := fsm.New(fsm.Config{Fail: noFailure(t)})
	seen := map[any]bool{}
	for _, e := range releasedLog(t) {
		c, err := fsm.DecodeCommand(e.log.Data)
		if err != nil {
			t.Fatalf("index %d: %v", e.log.Index, err)
		}
		if got := fsm.EncodeCommand(c); !bytes.Equal(got, e.log.Data) {
			t.Errorf("index %d: %#v is encoded as %x, want %x", e.log.Index, c, got, e.log.Data)
		}
		r := m.Apply(&e.log).(lease.Result)
		seen[fsm.KindName(e.log.Data)], seen[r.Err] = true, true
		if r.Ended != nil {
			seen[r.Ended.How] = true
		}
		switch c := c.(type) {
		case lease.Abandon:
			seen[c.Reason] = true
		case lease.Revoke:
			seen["revoke by "+c.By] = true
		}
	}
	for _, want := range []any{
		"lead", "acquire", "renew", "renew-many", "release", "expire", "reopen", "abandon", "revoke", "write",
		"revoke by ", "revoke by ops",
		lease.WaitOver, lease.ClientGone, lease.NotBack,
		lease.Released, lease.Expired, lease.Reclaimed, lease.Revoked,
		lease.ErrHeld, lease.ErrCooling, lease.ErrNotHolder, lease.ErrLost, lease.ErrRequestEnded, lease.ErrStaleToken,
		lease.ErrNotLive, lease.ErrRenewed, lease.ErrOldTerm, lease.ErrNotCooling, lease.ErrNotQueued,
	} {
		if !seen[want] {
			t.Errorf("the log does not contain %T %q", want, want)
		}
	}
}

// Entries and snapshots with slots have been released, so their expected bytes must never change.
func TestSlots_EntriesAndSnapshotsKeepTheirBytes(t *testing.T) {
	reader := func(holder string) lease.Acquire {
		return lease.Acquire{Name: "db", Holder: holder, RequestID: "r", TTL: time.Second, Wait: time.Second, LockDelay: time.Second, Slots: 2}
	}
	table, sum := new(lease.Table), sha256.New()
	for i, c := range []lease.Command{
		reader("alice"), reader("bob"), reader("carol"), lease.Revoke{Name: "db~1", Token: 1, Reason: "stuck"}, lease.Admit{Name: "db"},
	} {
		sum.Write(fsm.EncodeCommand(c))
		table.Apply(lease.Entry{Index: uint64(i + 1), Term: 1}, c)
	}
	var snapshot bytes.Buffer
	if err := fsm.WriteSnapshot(&snapshot, table.Snapshot()); err != nil {
		t.Fatal(err)
	}
	sum.Write(snapshot.Bytes())
	if got, want := fmt.Sprintf("%.8x", sum.Sum(nil)), "31175031c8e923ab"; got != want || !bytes.HasPrefix(snapshot.Bytes(), []byte("leasehold snapshot\x03")) {
		t.Errorf("the entries and the snapshot %q have the checksum %s, want %s", snapshot.Bytes(), got, want)
	}
	restored, err := fsm.ReadSnapshot(&snapshot)
	if err != nil || restored.Hash() != table.Hash() || restored.Level() != 2 {
		t.Fatalf("the snapshot does not restore the table: %v", err)
	}
}
