//go:build race

package httpapi

import "runtime"

// The race detector may crash when the timers of one synctest bubble fire on two threads
// concurrently. See package clustertest.
func init() { runtime.GOMAXPROCS(1) }
