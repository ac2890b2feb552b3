package disk

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// A folder keeps the form in which it was made, whatever a later start asks for: a node that
// looked for its log in the other place would find none.
func TestFolder_KeepsItsForm(t *testing.T) {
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
				t.Errorf("in raft.db %v, start %d: the last entry is %d, %v", database, i+1, last, err)
			}
			f.Database = !f.Database
		}
		if _, err := os.Stat(f.path(segmentsDir)); errors.Is(err, os.ErrNotExist) != database {
			t.Errorf("in raft.db %v: %v", database, err)
		}
	}
}

// Released versions would take a folder with segments for one with an empty log. They know
// version 1 alone, and refuse any other.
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
		t.Errorf("node.json is %s, %v", data, err)
	}
}

// A first start that was interrupted before it had an identity can be repeated, in either form.
func TestFolder_FirstStartRepeated(t *testing.T) {
	f := &Folder{Path: t.TempDir(), Logger: hclog.NewNullLogger()}
	for range 4 {
		s, err := f.Open()
		if err != nil {
			t.Fatal(err)
		}
		// Raft was about to delete that file.
		if err := errors.Join(s.Close(), os.WriteFile(f.path("snapshots/permTest"), nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		f.Database = !f.Database
	}
	if !f.IsFresh() {
		t.Error("the folder is no longer fresh")
	}
}

// A node.json of an earlier version has no conflict. A conflict that is saved and cleared leaves the
// file as it was, so the earlier version can still use it.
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
		t.Fatalf("got %+v, %v", s, err)
	}
	s.Identity.Conflict = "another life"
	if err := errors.Join(s.Save(s.Identity), s.Close()); err != nil {
		t.Fatal(err)
	}
	if id, err := f.ClearConflict(); err != nil || id.Conflict != "another life" {
		t.Errorf("ClearConflict returns %+v, %v", id, err)
	}
	if data, err := os.ReadFile(f.path(identityFile)); err != nil || string(data) != earlier {
		t.Errorf("node.json is %s, %v", data, err)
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
