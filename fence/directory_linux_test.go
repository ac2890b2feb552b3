package fence_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"
	"testing"
)

// The kernel refuses to flush a FIFO, so its error shows that the flush has reached the kernel.
func TestOpenGuard_FlushesANewMarkBeforeItReplacesTheOldMark(t *testing.T) {
	dir := t.TempDir()
	g := openGuard(t, dir)
	mustCheck(t, g, "doc", 7)
	next := filepath.Join(dir, fmt.Sprintf("%x.new", sha256.Sum256([]byte("doc"))))
	if err := syscall.Mkfifo(next, 0o600); err != nil {
		t.Skipf("create a FIFO: %v", err)
	}
	err := g.Check("doc", 8)
	if failed, ok := errors.AsType[*fs.PathError](err); !ok || failed.Op != "sync" {
		t.Fatalf("with a file that cannot be flushed, Check returned %v, want the error of the flush", err)
	}
	if mark, err := g.LoadMark("doc"); mark != 7 || err != nil {
		t.Errorf("after the failed flush, the stored mark is %d (%v), want 7", mark, err)
	}
}
