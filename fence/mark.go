package fence

import (
	"context"
	"slices"
)

// mark is the state that a guard keeps for one resource. Guard.mu guards it.
type mark struct {
	highest uint64
	running []*operation  // writes in progress with the highest token
	older   int           // number of writes in progress with lower tokens
	drained chan struct{} // closed when older drops to 0; nil until a write waits for that
}

// operation is a write in progress.
type operation struct {
	cancel context.CancelCauseFunc
}

func (m *mark) busy() bool { return len(m.running)+m.older > 0 }

// raise sets the highest token. If the token is new, the running writes become older writes, and
// their contexts are canceled.
func (m *mark) raise(resource string, token uint64) {
	if token == m.highest {
		return
	}
	for _, o := range m.running {
		o.cancel(&StaleError{Resource: resource, Token: m.highest, Highest: token})
	}
	m.older += len(m.running)
	m.running = nil
	m.highest = token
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
