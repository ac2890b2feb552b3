package supervise

import (
	"os"

	"golang.org/x/sys/unix"
)

// stateZombie is SZOMB in sys/proc.h.
const stateZombie = 5

// processes lists the live processes of the job, which are the other members of the guard's group.
func (g *guard) processes() (live []process) {
	members, _ := unix.SysctlKinfoProcSlice("kern.proc.pgrp", unix.Getpgrp())
	for _, m := range members {
		if pid := int(m.Proc.P_pid); pid != os.Getpid() && m.Proc.P_stat != stateZombie {
			live = append(live, process{pid, unix.ByteSliceToString(m.Proc.P_comm[:])})
		}
	}
	return live
}
