package disk

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// A data directory keeps the log format that it was created with (raft.db or segments), even if a
// later start requests the other format. Otherwise the node would find an empty log.
func TestFolder_KeepsItsLogFormat(t *testing.T) {
	for _, database := range []bool{true, false} {
		f := &Folder{Path: t.TempDir(), Logger: hclog.NewNullLogger(), Database: database}
		for i := range uint64(4) {
			s, err := f.Open()
			if err != nil {
				t.Fatal(err)
			}
			id := s.Identity
			id.ID, id.Incarnation, id.Formed = "n1", "i", true
			err = errors.Join(s.Save(id), s.Stable.SetUint64([]byte(termKey), 1),
				s.Log.StoreLog(&raft.Log{Index: i + 1, Term: 1, Type: raft.LogNoop}))
			last, lastErr := s.Log.LastIndex()
			if err := errors.Join(err, lastErr, s.Close()); err != nil || last != i+1 {
				t.Errorf("created with Database=%v, start %d: LastIndex = %d, %v, want one entry per start", database, i+1, last, err)
			}
			f.Database = !f.Database
		}
		if _, err := os.Stat(f.path(segmentsDir)); errors.Is(err, os.ErrNotExist) != database {
			t.Errorf("created with Database=%v: Stat of the segments directory returned %v, want it to exist only without Database", database, err)
		}
	}
}

// Released versions that do not know segments would see an empty log in such a directory. They accept
// only version 1 of node.json, so writing version 2 makes them refuse the directory.
func TestFolder_SegmentsHaveAnotherVersion(t *testing.T) {
	f := &Folder{Path: t.TempDir(), Logger: hclog.NewNullLogger()}
	s, err := f.Open()
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.Save(Identity{ID: "n1", Incarnation: "i"}), s.Close()); err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(f.path(identityFile))
	if err != nil || !strings.Contains(string(data), `"version": 2`) {
		t.Errorf("node.json is %s, %v, want version 2", data, err)
	}
}

// A first start that was interrupted before it saved an identity can be repeated, with either log
// format.
func TestFolder_FirstStartRepeated(t *testing.T) {
	f := &Folder{Path: t.TempDir(), Logger: hclog.NewNullLogger()}
	for range 4 {
		s, err := f.Open()
		if err != nil {
			t.Fatal(err)
		}
		// Raft creates and deletes this file to test its permissions. A crash can leave it behind.
		if err := errors.Join(s.Close(), os.WriteFile(f.path("snapshots/permTest"), nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		f.Database = !f.Database
	}
	if !f.IsFresh() {
		t.Error("IsFresh = false after interrupted first starts, want true")
	}
}

// The node.json of an earlier version has no conflict field. Saving a conflict and then clearing it
// restores the original file, so the earlier version can still use the directory.
func TestFolder_Conflict_KeepsAnEarlierIdentity(t *testing.T) {
	const earlier = `{
  "version": 1,
  "id": "n1",
  "address": "h:1",
  "address_since": 7,
  "move_term": 2,
  "requested_addresses": [
    "h:2"
  ],
  "incarnation": "i",
  "formed": true,
  "claimants": [
    "h:3"
  ]
}
`
	f := folderWith(t, 0, [2]uint64{1, 7})
	if err := os.WriteFile(f.path(identityFile), []byte(earlier), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := f.Open()
	if err != nil || s.Identity.Conflict != "" {
		t.Fatalf("Open returned %+v, %v, want an identity without a conflict", s, err)
	}
	s.Identity.Conflict = "another life"
	if err := errors.Join(s.Save(s.Identity), s.Close()); err != nil {
		t.Fatal(err)
	}
	if id, err := f.ClearConflict(); err != nil || id.Conflict != "another life" {
		t.Errorf("ClearConflict returned %+v, %v, want the identity with the saved conflict", id, err)
	}
	if data, err := os.ReadFile(f.path(identityFile)); err != nil || string(data) != earlier {
		t.Errorf("node.json is %s, %v, want the original contents", data, err)
	}
}

// Raft starts from the first listed snapshot that it can read.
func TestFolder_OffersRaftOnlyTheNewestSnapshot(t *testing.T) {
	f := folderWith(t, 3, [2]uint64{1, 7})
	s, err := f.Open()
	if err != nil {
		t.Fatal(err)
	}
	err = takeSnapshot(s, 5)
	kept, listErr := s.Snapshots.List()
	if err := errors.Join(err, listErr, s.Close()); err != nil || len(kept) != 1 || kept[0].Index != 5 {
		t.Fatalf("List returned %v, %v; want only the snapshot at index 5", kept, err)
	}

	// Raft's store leaves out a snapshot whose metadata has an unknown version.
	path := f.path("snapshots/" + kept[0].ID + "/meta.json")
	meta, err := os.ReadFile(path)
	meta = []byte(strings.Replace(string(meta), `"Version":1`, `"Version":9`, 1))
	if err := errors.Join(err, os.WriteFile(path, meta, 0o600)); err != nil {
		t.Fatal(err)
	}
	if _, err := f.Open(); err == nil || !strings.Contains(err.Error(), "unsupported version 9") {
		t.Errorf("Open returned %v, want a refusal of the snapshot", err)
	}
}
