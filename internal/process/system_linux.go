package process

import (
	"os"
	"strconv"
	"strings"
	"syscall"
)

// Find describes a process. It returns false if the process has exited, even if it is still a zombie,
// or if this user may not read its command line.
func Find(pid int) (Info, bool) {
	dir := "/proc/" + strconv.Itoa(pid)
	args, _ := os.ReadFile(dir + "/cmdline")
	if len(args) == 0 {
		return Info{}, false
	}
	stat, _ := StatOf(pid)
	owner, err := os.Stat(dir)
	if err != nil {
		return Info{}, false
	}
	return Info{
		PID:       pid,
		Args:      strings.Split(strings.TrimSuffix(string(args), "\x00"), "\x00"),
		Paused:    stat.State == "T",
		OtherUser: otherUser(owner.Sys().(*syscall.Stat_t).Uid),
	}, true
}

func allPIDs() (pids []int, err error) {
	entries, err := os.ReadDir("/proc")
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids, err
}

// table lists the live processes of all users. Linux needs no Family, but this lets it be tested there.
func table() (live []Member) {
	pids, _ := allPIDs()
	for _, pid := range pids {
		if s, exists := StatOf(pid); exists && s.State != "Z" {
			live = append(live, Member{PID: pid, Parent: s.Parent, Group: s.Group, Name: s.Name, started: s.started})
		}
	}
	return live
}
