package cluster_test

import (
	"syscall"
	"time"
)

// realTime starts a stopwatch that measures real time, even inside a synctest bubble.
func realTime() func() time.Duration {
	now := func() time.Duration {
		var tv syscall.Timeval
		syscall.Gettimeofday(&tv)
		return time.Duration(tv.Nano())
	}
	start := now()
	return func() time.Duration { return now() - start }
}
