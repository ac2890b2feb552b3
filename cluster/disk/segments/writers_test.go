package segments_test

import (
	"runtime"
	"testing"

	"leasehold/cluster/disk/segments"
)

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// The writer of a segment has at least 192 KiB of buffers. The files of this test are in memory too,
// but a segment has only a few KiB.
func TestLog_SealedSegments_KeepNoWriteBuffers(t *testing.T) {
	config := newDisk().config()
	log, err := segments.Open(config)
	must(t, err)
	defer log.Close()
	before := liveHeap()
	for _, entry := range entries(1, 800, 1000) {
		must(t, log.StoreLog(entry))
	}
	names, err := config.Files.ListDir("")
	must(t, err)
	if len(names) < 50 {
		t.Fatalf("the log has only %d segments", len(names))
	}
	if each := (liveHeap() - before) / int64(len(names)); each > 96<<10 {
		t.Errorf("each segment occupies %d bytes of memory, want at most 96 KiB", each)
	}
}
