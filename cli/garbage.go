package cli

import (
	"math"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// relaxGarbageCollector lets the heap of a node grow to five times what is in use, not to
// twice, before it collects garbage: under load that is a good part of its CPU. From half of
// the memory of the machine or of its container on it collects as often as it must to stay
// there. Who has set GOGC or GOMEMLIMIT has decided otherwise.
func relaxGarbageCollector(env func(string) string) {
	if env("GOGC") != "" || env("GOMEMLIMIT") != "" {
		return
	}
	if limit := memoryLimit(memlimit.FromCgroup, memlimit.FromSystem); limit > 0 {
		debug.SetMemoryLimit(limit)
		debug.SetGCPercent(400)
	}
}

// memoryLimit returns half of the least memory that one of the sources tells, 0 if none does.
func memoryLimit(sources ...memlimit.Provider) int64 { return leastMemory(sources...) / 2 }

// leastMemory returns the smallest amount of memory that a source reports, or 0 if none does.
func leastMemory(sources ...memlimit.Provider) int64 {
	least := uint64(math.MaxUint64)
	for _, source := range sources {
		if bytes, err := source(); err == nil && bytes > 0 {
			least = min(least, bytes)
		}
	}
	if least == math.MaxUint64 {
		return 0
	}
	return int64(min(least, math.MaxInt64))
}
