package clustertest

import (
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"leasehold/cluster"
)

// OpensAsFolder checks an in-memory disk by the same rules as a data directory with the same contents.
func TestDisk_OpensAsFolder(t *testing.T) {
	d := NewDisk()
	s, err := d.Open()
	if err != nil {
		t.Fatal(err)
	}
	check := func(want string) {
		t.Helper()
		err := d.OpensAsFolder()
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("OpensAsFolder returned %v, want an error containing %q (no error if empty)", err, want)
		}
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check("")
	must(s.Save(cluster.Identity{ID: "n1", Address: "n1:8000", Incarnation: "one", Formed: true}))
	must(s.Stable.SetUint64([]byte("CurrentTerm"), 4))
	must(s.Stable.SetUint64([]byte("LastVoteTerm"), 4))
	must(s.Stable.Set([]byte("LastVoteCand"), []byte("n1:8000")))
	must(s.Log.StoreLogs([]*raft.Log{{Index: 1, Term: 3}, {Index: 2, Term: 4}}))
	check("")
	sink, err := s.Snapshots.Create(1, 2, 4, raft.Configuration{}, 0, nil)
	must(err)
	_, err = sink.Write([]byte("state"))
	must(err)
	must(sink.Close())
	must(s.Log.DeleteRange(1, 2))
	must(s.Log.StoreLogs([]*raft.Log{{Index: 3, Term: 4}}))
	check("")
	must(s.Log.StoreLogs([]*raft.Log{{Index: 5, Term: 4}}))
	check("has no entries from 4 to 4")
}
