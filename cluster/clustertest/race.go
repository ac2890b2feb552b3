//go:build race

package clustertest

import "runtime"

// The race detector keeps one context for all timers of a synctest bubble. If two threads fire
// timers of the same bubble concurrently, the process crashes inside the detector (Go 1.25 and
// 1.26). With one processor this cannot happen. The detector still finds races, because it analyzes
// the happens-before order of events and does not need them to run in parallel.
func init() { runtime.GOMAXPROCS(1) }
