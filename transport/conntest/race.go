//go:build race

package conntest

import "runtime"

// The race detector may crash when timers of one synctest bubble fire on two threads concurrently;
// see package clustertest.
func init() { runtime.GOMAXPROCS(1) }
