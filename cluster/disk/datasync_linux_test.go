package disk

import (
	"errors"
	"io/fs"
	"path/filepath"
	"syscall"
	"testing"
)

// The kernel refuses to flush a FIFO, so its error shows that the flush has reached the kernel.
func TestSegmentFiles_ReportFailedFlushes(t *testing.T) {
	dir := t.TempDir()
	if err := syscall.Mkfifo(filepath.Join(dir, "fifo"), 0o600); err != nil {
		t.Skipf("create a FIFO: %v", err)
	}
	file, err := segmentFiles().OpenWriter(dir, "fifo")
	if err != nil {
		t.Fatal(err)
	}
	err = file.Sync()
	if failed, ok := errors.AsType[*fs.PathError](err); !ok || failed.Op != "fdatasync" || failed.Err != syscall.EINVAL {
		t.Errorf("flushing a FIFO returned %v, want EINVAL from fdatasync", err)
	}
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}
	if err := file.Sync(); err == nil {
		t.Error("flushing a closed file succeeded")
	}
}
