// Package seeded is the part of package replay that runs inside a test binary. It is a separate
// package because it imports package testing, which must not enter the leasehold binary.
package seeded

import (
	"runtime"
	"runtime/debug"
	"testing"
	"testing/cryptotest"
)

// GoTest replaces "go test" in a command that needs the seeded runtime.
const GoTest = "go run ./internal/replay/gotest"

// The overlay adds these methods to an arbitrary type of package runtime.
var hooks, available = any(new(runtime.Frames)).(interface {
	BeginSeededRun(seed uint64)
	EndSeededRun() uint64
})

// Run calls f, which starts a synctest bubble, on one processor. The seed decides every random choice
// in the bubble, including crypto/rand. The test t must not be parallel.
//
// The result is a checksum of the number of choices, so two different runs almost always have
// different results. In a binary without the seeded runtime, the seed has no effect and the result is 0.
func Run(t *testing.T, seed uint64, f func()) (choices uint64) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	if !available {
		f()
		return 0
	}
	cryptotest.SetGlobalRandom(t, seed)
	// The seeded runtime decides when to collect garbage, and it sets the memory limit.
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	hooks.BeginSeededRun(seed)
	defer func() { choices = hooks.EndSeededRun() }()
	f()
	return 0
}

// Advice tells the user how to repeat a failed run. The arguments are those of "go test".
func Advice(args string) string {
	if available {
		return "To repeat this run: " + GoTest + " " + args
	}
	return "This run was not seeded, so it cannot be repeated exactly. " +
		"If your Go fits the seeded runtime, this command gives a repeatable run with the same faults, which may pass: " + GoTest + " " + args
}
