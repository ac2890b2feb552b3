//go:build unix

package process

import (
	"cmp"
	"maps"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Member is a live process in the system's process table.
type Member struct {
	PID, Parent, Group int
	Name               string
	started            int64 // tells the process from others that have had its ID
}

// Family follows the descendants of this process on a system that cannot adopt orphans. A process is a
// member if it was one at the last scan, if its parent is a member or this process, or if one of them has
// founded its process group. The zero value is ready to use.
//
// The owner must call Scan regularly. Otherwise the family misses a process that leaves its group and loses
// its parent.
type Family struct {
	mu      sync.Mutex    // guards the fields below
	added   []int         // since the last scan
	ids     map[int]int64 // the start time of each member at the last scan, and of the founder of each group
	scanned time.Time
}

// longestGap is a time between two scans that is too short for the system to run through all process IDs.
const longestGap = 30 * time.Second

// Add adds a descendant that has just been started. Its group counts even if it has already exited.
func (f *Family) Add(pid int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if pid > 1 { // every process descends from the lower IDs
		f.added = append(f.added, pid)
	}
}

// Scan returns the live members, without this process.
func (f *Family) Scan() (members []Member) {
	f.mu.Lock()
	defer f.mu.Unlock()
	begun := time.Now()
	all := table()
	known := f.find(all)
	f.added, f.ids, f.scanned = nil, map[int]int64{}, begun
	for _, p := range all {
		if _, ok := known[p.PID]; ok && p.PID != os.Getpid() {
			members = append(members, p)
			f.ids[p.PID] = p.started
		}
	}
	for id, started := range known { // the table may miss a process that forks and exits, but its group remains
		if id != os.Getpid() && syscall.Kill(-id, 0) == nil {
			f.ids[id] = started
		}
	}
	return members
}

// find returns the IDs that belong to the family, with their start times where those are known.
func (f *Family) find(all []Member) map[int]int64 {
	known := map[int]int64{}
	// If this process was paused, any ID may have been reused. A group then counts only if it still has a member.
	if time.Since(f.scanned) < longestGap {
		maps.Copy(known, f.ids)
	}
	for _, p := range all {
		if started, ok := f.ids[p.PID]; !ok || started != p.started {
			delete(known, p.PID)
			continue
		}
		known[p.PID] = p.started
		if started, ok := f.ids[p.Group]; ok {
			known[p.Group] = started
		}
	}
	for _, pid := range append(f.added, os.Getpid()) {
		known[pid] = 0
	}
	isKnown := func(id int) bool { _, ok := known[id]; return ok }
	for count := 0; count != len(known); { // a child may be listed before its parent
		count = len(known)
		for _, p := range all {
			if isKnown(p.PID) || isKnown(p.Parent) || isKnown(p.Group) {
				known[p.PID] = p.started
			}
		}
	}
	return known
}

// Kill kills the members and the groups that they have founded, and reports whether there were any.
//
// A child that no scan has found escapes when its parent dies. So Kill first freezes the members, and then
// kills the children before their parents. If this process is killed halfway, the rest can still be found.
func (f *Family) Kill() (found bool) {
	for _, p := range childrenFirst(f.freeze()) {
		found = true
		_ = syscall.Kill(p.PID, syscall.SIGKILL) // it may have exited
	}
	return f.signalGroups(syscall.SIGKILL) || found
}

// KillAllBut is like Kill for the members that a scan finds, but it leaves one member frozen and kills no group.
func (f *Family) KillAllBut(spared int) {
	for _, p := range childrenFirst(f.freeze()) {
		if p.PID != spared {
			_ = syscall.Kill(p.PID, syscall.SIGKILL) // it may have exited
		}
	}
}

// freeze stops the members until a scan finds no more, and returns them. It does not wait for new members in
// the group of this process, which could appear forever, and which the caller can kill with one signal.
func (f *Family) freeze() (members []Member) {
	const mostScans = 10 // another user's processes cannot be stopped
	frozen := map[int]bool{}
	for scan, more := 0, true; more && scan < mostScans; scan++ {
		members = f.Scan()
		f.signalGroups(syscall.SIGSTOP)
		more = scan == 0 && len(members) > 0
		for _, p := range members {
			if !frozen[p.PID] {
				frozen[p.PID] = true
				_ = syscall.Kill(p.PID, syscall.SIGSTOP) // it may have exited
				more = more || p.Group != syscall.Getpgrp()
			}
		}
	}
	return members
}

// signalGroups signals the groups that members have founded, and reports whether there were any.
func (f *Family) signalGroups(sig syscall.Signal) (found bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for id := range f.ids {
		if syscall.Kill(-id, sig) == nil {
			found = true
		}
	}
	return found
}

// childrenFirst sorts processes by the number of their ancestors among them, in falling order.
func childrenFirst(members []Member) []Member {
	parents, depths := map[int]int{}, map[int]int{}
	for _, p := range members {
		parents[p.PID] = p.Parent
	}
	for _, p := range members {
		for pid := p.PID; pid != 0 && depths[p.PID] <= len(members); pid = parents[pid] {
			depths[p.PID]++
		}
	}
	slices.SortFunc(members, func(a, b Member) int { return cmp.Compare(depths[b.PID], depths[a.PID]) })
	return members
}
