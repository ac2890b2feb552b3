package sim

import (
	"time"

	"leasehold/faults"
)

// A message from an old leader is most dangerous if it arrives while another node saves the next
// term, because the node's state is then partly on disk and partly only in memory. Random delays
// would almost never hit that moment, so this file arranges it:
//
//	leader     ──heartbeat──╮ delayed             ╭──▶
//	                        ╰─────────────────────╯
//	candidate            times out ────── writes its term ── votes ── crashes

// overdue is the shortest delay that holds messages back for the next election. The messages arrive
// when that election begins, or after the delay if there is no election.
const overdue = 5 * time.Second

// deliverOverdue is called when process p of node id begins to write a new term. It releases the
// overdue messages of the other nodes, and then makes p crash after its next vote.
func (sn *simulatedNodes) deliverOverdue(id string, p *process) {
	for _, other := range sn.cluster.Running() {
		injector := sn.cluster.Lab(other)
		if other == id || injector == nil {
			continue
		}
		for a := range injector.On(faults.Delay) {
			if a.Fault.Delay() >= overdue {
				injector.Heal(a.ID)
				p.diesAfterVote.Store(true)
			}
		}
	}
}
