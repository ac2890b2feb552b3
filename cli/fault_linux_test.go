package cli

import (
	"slices"
	"strings"
	"testing"
)

// The leader is cut off, and then paused, resumed and stopped while its faults are active. It heals
// the faults and exits cleanly, and no request that it received during the cut takes effect.
func TestFault_Processes(t *testing.T) {
	t.Parallel()
	x := newTrio(t, "--lab")
	var logs [3]output
	for i, n := range x.Nodes {
		n.Log = &logs[i]
	}
	old := x.start()
	run(t, old.Address, "fault", "cut", "--for", "5m").expect(t, exitDone, "f1: cut", "")
	run(t, old.Address, "fault", "slow_fsync", "--delay", "1m", "--for", "10s").expect(t, exitDone, "f2: slow_fsync", "")
	if r := run(t, old.Address, "acquire", "--holder", "h", "--ttl", "1h", "--timeout", "2s", "lost"); r.code == exitDone {
		t.Error("a leader that was cut off granted a lease")
	}
	next := x.leader(old)
	run(t, next.Address, "acquire", "--holder", "h", "--ttl", "1h", "kept").expect(t, exitDone, "token", "")
	old.Pause()
	run(t, next.Address, "get", "lost").expect(t, exitDone, "free", "")
	old.Resume()
	x.stop(old)
	log := logs[slices.Index(x.Nodes, old)].String()
	for _, line := range []string{"LAB MODE: anyone", `FAULT begins: id=f1 what="cut to and from all nodes for 5m0s"`, `FAULT healed: id=f1`, `why="this node is stopping"`} {
		if !strings.Contains(log, line) {
			t.Errorf("the log of the old leader lacks %q", line)
		}
	}
}
