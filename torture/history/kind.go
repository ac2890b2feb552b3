package history

import (
	"time"

	"leasehold/faults"
)

// HungDisk is the kind of fault that delays each write for so long that the node gives up. It is a
// separate kind because the guarantees differ from those for a slow disk: the node may stop (P19),
// but the other nodes must take over within a time limit (P20).
const HungDisk = "hung disk"

// HungFrom is the write delay from which a slow disk counts as hung.
const HungFrom = 10 * time.Second

// KindOf returns the kind under which a history records the scheduled fault f.
func KindOf(f faults.Fault) string {
	if f.Kind == faults.SlowFsync && f.Delay() >= HungFrom {
		return HungDisk
	}
	return string(f.Kind)
}
