//go:build unix

package process

import (
	"os"
	"sync"
	"syscall"
)

// Member is a live process in the system's process table.
type Member struct {
	PID, Parent, Group int
	Name               string
}

// Family follows the descendants of this process on a system that cannot adopt orphans. A process is a
// member if it was one at the last scan, if its parent is a member or this process, or if one of them has
// founded its process group. The zero value is ready to use.
//
// The owner must call Scan regularly. Otherwise the family misses a process that leaves its group and loses
// its parent, and it may remember an ID until the system gives that ID to an unrelated process.
type Family struct {
	mu  sync.Mutex
	ids []int // the members at the last scan, and the groups that members have founded; guarded by mu
}

// Add adds a descendant that has just been started. Its group counts even if it has already exited.
func (f *Family) Add(pid int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ids = append(f.ids, pid)
}

// Scan returns the live members, without this process.
func (f *Family) Scan() (members []Member) {
	f.mu.Lock()
	defer f.mu.Unlock()
	known := map[int]bool{os.Getpid(): true}
	for _, id := range f.ids {
		known[id] = true
	}
	all := table()
	for count := 0; count != len(known); { // a child may be listed before its parent
		count = len(known)
		for _, p := range all {
			if known[p.Parent] || known[p.Group] {
				known[p.PID] = true
			}
		}
	}
	f.ids = nil
	for _, p := range all {
		if known[p.PID] && p.PID != os.Getpid() {
			members, f.ids = append(members, p), append(f.ids, p.PID)
		}
	}
	for id := range known { // the table may miss a process that forks and exits, but its group remains
		if id != os.Getpid() && syscall.Kill(-id, 0) == nil {
			f.ids = append(f.ids, id)
		}
	}
	return members
}

// Kill kills the members, and reports whether there were any. It also kills the groups that members have
// founded, which include any child that was forked after the scan.
func (f *Family) Kill() (found bool) {
	f.Scan()
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, id := range f.ids {
		_ = syscall.Kill(-id, syscall.SIGKILL) // an ID names a group, a process or both
		_ = syscall.Kill(id, syscall.SIGKILL)
	}
	return len(f.ids) > 0
}
