package process

// This file and the files named system_*.go deal with processes by their IDs. Such a process need not
// be a child of this program: the nodes of "leasehold cluster" outlive the command that starts them.

// Info describes a process that is running or paused.
type Info struct {
	PID int
	// Args is the command line, exactly as the process received it. It does not depend on the locale,
	// unlike the output of ps.
	Args   []string
	Paused bool
	// OtherUser is the name or number of the user who owns the process. It is empty for the processes
	// of this program's user.
	OtherUser string
}

// All returns the processes of this machine whose command lines this user may read. On Windows, it
// returns only those of leasehold.
func All() ([]Info, error) {
	pids, err := allPIDs()
	var all []Info
	for _, pid := range pids {
		if info, ok := Find(pid); ok {
			all = append(all, info)
		}
	}
	return all, err
}
