package supervise

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// deliveryTimeout bounds awaitDelivery, in case a thread of this process never sleeps.
const deliveryTimeout = 2 * time.Second

// awaitDelivery returns when Go's signal handler has run for each signal that was sent to this process
// before the call. Such a signal is first pending, and is then taken by a thread, which does not
// sleep until the handler has returned. It therefore suffices to see that no signal is pending,
// and afterwards to see each other thread asleep once.
func awaitDelivery() {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	end := time.Now().Add(deliveryTimeout)
	waitWhile := func(condition func() bool) {
		for condition() && time.Now().Before(end) {
			// time.Sleep would wake another thread for its timer.
			_ = unix.Nanosleep(&unix.Timespec{Nsec: 1e6}, nil)
		}
	}
	waitWhile(func() bool {
		pending, _ := strconv.ParseUint(statusField("/proc/self", "ShdPnd"), 16, 64)
		return slices.ContainsFunc(slices.Concat(StopSignals, forwarded), func(sig syscall.Signal) bool { return pending&(1<<(sig-1)) != 0 })
	})
	threads, _ := os.ReadDir("/proc/self/task")
	for _, thread := range threads {
		if thread.Name() != strconv.Itoa(unix.Gettid()) {
			waitWhile(func() bool {
				state := statusField("/proc/self/task/"+thread.Name(), "State")
				return state == "R" || state == "D"
			})
		}
	}
}

// statusField returns the first word of a field in the status file of a process or thread, or "" if
// there is none. See proc_pid_status(5).
func statusField(directory, name string) (word string) {
	status, _ := os.ReadFile(directory + "/status")
	_, rest, _ := strings.Cut(string(status), "\n"+name+":")
	_, _ = fmt.Sscan(rest, &word)
	return word
}
