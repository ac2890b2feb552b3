package supervise

import (
	"context"
	"errors"
	"testing"
)

// A context cancels its children one after the other, so with many children, the handler of a Signals
// can run before the cancellation has reached the context of that Signals.
func TestNewSignals_KeepsTheCauseOfItsParent(t *testing.T) {
	cause := errors.New("the parent's cause")
	parent, cancel := context.WithCancelCause(t.Context())
	children := make([]context.Context, 5000)
	for i := range children {
		children[i], _ = NewSignals(parent)
	}
	cancel(cause)
	for _, child := range children {
		if got := context.Cause(child); got != cause {
			t.Fatalf("the cause is %v, want %v", got, cause)
		}
	}
}
