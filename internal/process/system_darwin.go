package process

import (
	"encoding/binary"
	"strings"

	"golang.org/x/sys/unix"
)

// These are the states SSTOP and SZOMB of sys/proc.h.
const stateStopped, stateZombie = 4, 5

// Find describes a process. It returns false if the process has exited, even if it is still a zombie,
// or if this user may not read its command line.
func Find(pid int) (Info, bool) {
	proc, err := unix.SysctlKinfoProc("kern.proc.pid", pid)
	if err != nil || proc.Proc.P_stat == stateZombie {
		return Info{}, false
	}
	// The result consists of the number of arguments, the path of the program, zero bytes for
	// alignment, the arguments and the environment. Each string ends with a zero byte.
	raw, err := unix.SysctlRaw("kern.procargs2", pid)
	if err != nil || len(raw) < 4 {
		return Info{}, false
	}
	count := int(binary.NativeEndian.Uint32(raw))
	_, rest, _ := strings.Cut(string(raw[4:]), "\x00")
	words := strings.Split(strings.TrimLeft(rest, "\x00"), "\x00")
	if count < 1 || count > len(words) {
		return Info{}, false
	}
	return Info{PID: pid, Args: words[:count], Paused: proc.Proc.P_stat == stateStopped, OtherUser: otherUser(proc.Eproc.Ucred.Uid)}, true
}

func allPIDs() (pids []int, err error) {
	procs, err := unix.SysctlKinfoProcSlice("kern.proc.all")
	for _, proc := range procs {
		pids = append(pids, int(proc.Proc.P_pid))
	}
	return pids, err
}

// table lists the live processes of all users.
func table() (live []Member) {
	procs, _ := unix.SysctlKinfoProcSlice("kern.proc.all")
	for _, p := range procs {
		if p.Proc.P_stat != stateZombie {
			live = append(live, Member{
				PID: int(p.Proc.P_pid), Parent: int(p.Eproc.Ppid), Group: int(p.Eproc.Pgid),
				Name: unix.ByteSliceToString(p.Proc.P_comm[:]), started: p.Proc.P_starttime.Nano(),
			})
		}
	}
	return live
}
