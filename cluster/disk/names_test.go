package disk

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

func openFolder(t *testing.T, f *Folder) *Stores {
	t.Helper()
	s, err := f.Open()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// A leader keeps a snapshot open while it sends the snapshot to a follower.
func TestFolder_TakesSnapshotsWhileAnOldOneIsOpen(t *testing.T) {
	f := folderWith(t, 1)
	s := openFolder(t, f)
	old, err := s.Snapshots.List()
	if err != nil {
		t.Fatal(err)
	}
	_, sending, err := s.Snapshots.Open(old[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	for index := uint64(2); index <= 4; index++ {
		if index == 4 {
			sending.Close()
		}
		if err := takeSnapshot(s, index); err != nil {
			t.Errorf("snapshot %d: %v", index, err)
		}
	}
	if left, err := os.ReadDir(f.path(snapshotsDir)); len(left) != snapshotsKept {
		t.Errorf("got the snapshots %v (%v), want %d", left, err, snapshotsKept)
	}
}

func TestFolder_SavesTheIdentityWhileAnotherProgramReadsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := folderWith(t, 1)
		s := openFolder(t, f)
		reading, err := os.Open(f.path(identityFile))
		if err != nil {
			t.Fatal(err)
		}
		defer reading.Close()
		time.AfterFunc(100*time.Millisecond, func() { reading.Close() })
		if err := s.Save(s.Identity); err != nil {
			t.Error(err)
		}
	})
}

func TestFolder_WithoutHardLinks_NamesTheRequirement(t *testing.T) {
	defer func() { link = os.Link }()
	for errno, isCause := range map[syscall.Errno]bool{syscall.EPERM: true, syscall.ENOTSUP: true, syscall.ENOSPC: false} {
		link = func(from, to string) error { return &os.LinkError{Op: "link", Old: from, New: to, Err: errno} }
		_, err := (&Folder{Path: t.TempDir(), Logger: hclog.NewNullLogger()}).Open()
		if err == nil || strings.Contains(err.Error(), "must support hard links") != isCause {
			t.Errorf("link failed with %v: Open returned %v, want an error (mentioning hard links: %v)", errno, err, isCause)
		}
	}
}
