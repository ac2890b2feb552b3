package disk

import (
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// A stopped node is read as far as it would go on itself, whatever it was about to write.
func TestFolder_Replay(t *testing.T) {
	for _, tt := range interrupted {
		t.Run(tt.name, func(t *testing.T) {
			path := t.TempDir()
			if err := interruptedIn(t, path, tt.snapshot, tt.log).Close(); err != nil {
				t.Fatal(err)
			}
			f, snapshots := &Folder{Path: path, Logger: hclog.NewNullLogger()}, 0
			var got, want []uint64
			err := f.Replay(
				func(io.Reader) error { snapshots++; return nil },
				func(l *raft.Log) error { got = append(got, l.Index); return nil })
			if err != nil || snapshots > 1 || (snapshots == 1) != (tt.snapshot.Index > 0) {
				t.Errorf("%d snapshots, %v", snapshots, err)
			}
			if tt.want != nil {
				for i := max(tt.want[0], tt.snapshot.Index+1); i <= tt.want[1]; i++ {
					want = append(want, i)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("got the entries %v, want %v", got, want)
			}
		})
	}
}

// An entry that is missing is not passed over.
func TestFolder_Replay_Gap(t *testing.T) {
	f := folderWith(t, 3, [2]uint64{5, 9})
	err := f.Replay(func(io.Reader) error { return nil }, func(*raft.Log) error { return nil })
	if err == nil || !strings.Contains(err.Error(), "entry 4") {
		t.Errorf("got %v", err)
	}
}

// A folder that was not finished is refused by a node, and so is a second attempt to make it:
// nobody is to take it for an empty one.
func TestFolder_Create_CutOff(t *testing.T) {
	f := &Folder{Path: t.TempDir(), Logger: hclog.NewNullLogger()}
	id, begin := Identity{ID: "n1", Incarnation: "i", Formed: true}, raft.SnapshotMeta{Index: 1 << 50, Term: 7}
	power := errors.New("the power fails")
	if err := f.Create(id, begin, func(io.Writer) error { return power }); !errors.Is(err, power) {
		t.Fatal(err)
	}
	write := func(out io.Writer) error { _, err := io.WriteString(out, "state"); return err }
	if err := f.Create(id, begin, write); err == nil || f.IsFresh() {
		t.Errorf("it can be used: %v", err)
	}
	if s, err := f.Open(); err == nil {
		t.Errorf("a node starts on it, as %+v", s.Identity)
	}

	if err := os.RemoveAll(f.Path); err != nil {
		t.Fatal(err)
	}
	if err := f.Create(id, begin, write); err != nil {
		t.Fatal(err)
	}
	if err := f.Create(id, begin, write); err == nil || !strings.Contains(err.Error(), "already belongs to node n1") {
		t.Errorf("a second time: %v", err)
	}
	s, err := f.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if kept, err := s.Snapshots.List(); err != nil || len(kept) != 1 || kept[0].Index != begin.Index || kept[0].Term != begin.Term {
		t.Errorf("%+v, %v", kept, err)
	}
}
