package process

import (
	"os"
	"strconv"
	"strings"
	"time"
)

// Stat is the state of a Linux process or thread, see proc_pid_stat(5).
type Stat struct {
	Name          string
	State         string // a letter, such as T for paused or Z for a zombie
	Parent, Group int
	Flags         uint64        // the PF_ flags of the kernel's sched.h
	CPUTime       time.Duration // in user mode and in kernel mode
	started       int64         // in clock ticks since the boot
}

// clockTick is the unit of the times in a stat file.
const clockTick = 10 * time.Millisecond

// StatOf returns the state of a process. It returns false if the process does not exist, or if the
// system has no /proc. A zombie still exists.
func StatOf(pid int) (Stat, bool) { return ReadStat("/proc/" + strconv.Itoa(pid) + "/stat") }

// ReadStat is like [StatOf], but takes the path of a stat file, which may belong to a thread.
func ReadStat(file string) (Stat, bool) {
	text, err := os.ReadFile(file)
	if err != nil {
		return Stat{}, false
	}
	// The name is in parentheses, and may itself contain spaces and parentheses.
	_, rest, _ := strings.Cut(string(text), "(")
	name, rest, _ := strings.CutLast(rest, ")")
	fields := strings.Fields(rest)
	if len(fields) < 20 {
		return Stat{}, false
	}
	s := Stat{Name: name, State: fields[0]}
	s.Parent, _ = strconv.Atoi(fields[1])
	s.Group, _ = strconv.Atoi(fields[2])
	s.Flags, _ = strconv.ParseUint(fields[6], 10, 64)
	user, _ := strconv.ParseInt(fields[11], 10, 64)
	kernel, _ := strconv.ParseInt(fields[12], 10, 64)
	s.CPUTime = time.Duration(user+kernel) * clockTick
	s.started, _ = strconv.ParseInt(fields[19], 10, 64)
	return s, true
}
