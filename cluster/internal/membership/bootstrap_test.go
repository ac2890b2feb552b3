package membership

import (
	"context"
	"fmt"
	"net"
	"os"
	"testing"
)

// A waiting node logs each new cause, so two texts for one cause would fill its log.
func TestBriefCause_HasOneTextForATimeout(t *testing.T) {
	want := briefCause(context.DeadlineExceeded)
	err := fmt.Errorf("cannot reach the node: %w", &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded})
	if got := briefCause(err); got != want {
		t.Errorf("briefCause(%v) = %q, want %q", err, got, want)
	}
}
