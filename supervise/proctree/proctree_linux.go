package proctree

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"leasehold/internal/process"
)

// Exiting reports whether all threads of a process are exiting or have exited. The
// process may stay listed for a long time, until its memory is freed and it is reaped.
func Exiting(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	return !slices.ContainsFunc(threads, func(file string) bool {
		p, exists := process.ReadStat(file)
		return exists && !isExiting(p)
	})
}

// Dying reports whether a process has a pending SIGKILL or is exiting for another reason. It checks
// only the main thread, which in a Go program lives as long as the process.
func Dying(pid int) bool {
	p, exists := process.StatOf(pid)
	if !exists || isExiting(p) {
		return true
	}
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, pending, _ := bytes.Cut(status, []byte("\nSigPnd:"))
	var signals uint64
	_, _ = fmt.Sscanf(string(pending), "%x", &signals)
	return signals&(1<<(unix.SIGKILL-1)) != 0
}

// flagExiting is PF_EXITING in the kernel's sched.h.
const flagExiting = 0x4

func isExiting(s process.Stat) bool {
	return s.State == "Z" || s.State == "X" || s.Flags&flagExiting != 0
}

// Descendants returns the children of a process, recursively. A process that has just been orphaned
// may be missing.
func Descendants(pid int) (all []int) {
	for _, child := range Children(pid) {
		all = append(append(all, child), Descendants(child)...)
	}
	return all
}

// Children returns the children of a process, including zombies.
func Children(pid int) (pids []int) {
	if !kernelListsChildren() {
		return childrenByParent(pid)
	}
	threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	for _, thread := range threads {
		// If the thread has ended meanwhile, another one has its children.
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%s/children", pid, thread.Name()))
		for _, field := range bytes.Fields(text) {
			if child, err := strconv.Atoi(string(field)); err == nil {
				pids = append(pids, child)
			}
		}
	}
	return pids
}

var kernelListsChildren = sync.OnceValue(func() bool {
	_, err := os.Stat(fmt.Sprintf("/proc/self/task/%d/children", os.Getpid()))
	return err == nil
})

// childrenByParent asks each process of the machine for its parent, for a kernel
// that does not list them.
func childrenByParent(parent int) (pids []int) {
	files, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, file := range files {
		var pid int
		if p, exists := process.ReadStat(file); exists && p.Parent == parent {
			if _, err := fmt.Sscanf(file, "/proc/%d/stat", &pid); err == nil {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}
