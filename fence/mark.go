package fence

import (
	"context"
	"slices"
)

// mark is the state that a guard keeps for one resource. Guard.mu guards it.
type mark struct {
	highest uint64
	running []*operation  // writes in progress with the highest token
	older   int           // number of writes in progress that a higher token has overtaken
	drained chan struct{} // closed when older drops to 0; nil until a write waits for that
	saving  chan struct{} // closed when the save in progress ends; nil if there is none
}

// operation is a write in progress.
type operation struct {
	cancel context.CancelCauseFunc
}

func (m *mark) busy() bool { return len(m.running)+m.older > 0 || m.saving != nil }

// overtake turns the running writes into older writes and cancels their contexts, because a higher
// token has arrived.
func (m *mark) overtake(resource string, token uint64) {
	for _, o := range m.running {
		o.cancel(&StaleError{Resource: resource, Token: m.highest, Highest: token})
	}
	m.older += len(m.running)
	m.running = nil
}

// whenDrained returns a channel that is closed when the last older write finishes.
func (m *mark) whenDrained() <-chan struct{} {
	if m.drained == nil {
		m.drained = make(chan struct{})
	}
	return m.drained
}

// leave records that the write o has finished.
func (m *mark) leave(o *operation) {
	if i := slices.Index(m.running, o); i >= 0 {
		m.running = slices.Delete(m.running, i, i+1)
		return
	}
	m.older--
	if m.older == 0 && m.drained != nil {
		close(m.drained)
		m.drained = nil
	}
}
