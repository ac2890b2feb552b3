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
)

// Exiting reports whether all threads of a process are exiting or have exited. The
// process may stay listed for a long time, until its memory is freed and it is reaped.
func Exiting(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	return !slices.ContainsFunc(threads, func(file string) bool {
		p, exists := readStat(file)
		return exists && !p.exiting()
	})
}

// Dying reports whether a process has a pending SIGKILL or is exiting for another reason. It checks
// only the main thread, which in a Go program lives as long as the process.
func Dying(pid int) bool {
	p, exists := readStat(fmt.Sprintf("/proc/%d/stat", pid))
	if !exists || p.exiting() {
		return true
	}
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, pending, _ := bytes.Cut(status, []byte("\nSigPnd:"))
	var signals uint64
	_, _ = fmt.Sscanf(string(pending), "%x", &signals)
	return signals&(1<<(unix.SIGKILL-1)) != 0
}

// stat is the state of a process or thread, see proc_pid_stat(5).
type stat struct {
	state  string
	parent int
	flags  uint
}

// flagExiting is PF_EXITING in the kernel's sched.h.
const flagExiting = 0x4

func (s stat) exiting() bool { return s.state == "Z" || s.state == "X" || s.flags&flagExiting != 0 }

func readStat(file string) (s stat, exists bool) {
	text, err := os.ReadFile(file)
	if err != nil {
		return s, false
	}
	var group, session, terminal, foreground int
	// The name stands in brackets, and may have brackets itself.
	_, err = fmt.Sscan(string(text[bytes.LastIndexByte(text, ')')+1:]), &s.state, &s.parent, &group, &session, &terminal, &foreground, &s.flags)
	return s, err == nil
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
		if p, exists := readStat(file); exists && p.parent == parent {
			if _, err := fmt.Sscanf(file, "/proc/%d/stat", &pid); err == nil {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}
