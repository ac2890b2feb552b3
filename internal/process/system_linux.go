package process

import (
	"bytes"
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
	stat, _ := os.ReadFile(dir + "/stat")
	owner, err := os.Stat(dir)
	if err != nil {
		return Info{}, false
	}
	// The state follows the name of the program, which is in parentheses and may contain some.
	state := stat[bytes.LastIndexByte(stat, ')')+1:]
	return Info{
		PID:       pid,
		Args:      strings.Split(strings.TrimSuffix(string(args), "\x00"), "\x00"),
		Paused:    bytes.HasPrefix(state, []byte(" T")),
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
		stat, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
		end := bytes.LastIndexByte(stat, ')')
		fields := strings.Fields(string(stat[end+1:]))
		if len(fields) < 20 || fields[0] == "Z" {
			continue
		}
		p := Member{PID: pid, Name: string(stat[bytes.IndexByte(stat, '(')+1 : end])}
		p.Parent, _ = strconv.Atoi(fields[1])
		p.Group, _ = strconv.Atoi(fields[2])
		p.started, _ = strconv.ParseInt(fields[19], 10, 64)
		live = append(live, p)
	}
	return live
}
