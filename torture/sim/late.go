package sim

import (
	"time"

	"leasehold/faults"
)

// A message of an old leader does most harm if it arrives while another node saves the next term:
// then some of that is on disk, and some only in memory. At random that would hardly ever happen,
// so this file makes it happen:
//
//	leader     ──heartbeat──╮ delayed             ╭──▶
//	                        ╰─────────────────────╯
//	candidate            hears nothing ── writes its term ── votes ── dies

// overdue is the least delay of messages that wait for the next election. They arrive when it
// begins, or after the delay if there is none before.
const overdue = 5 * time.Second

// deliverOverdue is called when the process of a node begins to write a new term to its disk. It
// has the overdue messages of the other nodes arrive now.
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
