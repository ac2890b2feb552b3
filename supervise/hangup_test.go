package supervise

import (
	"context"
	"syscall"
	"testing"
)

func TestSignals_HangUpStopsAStandbyOnlyAtATerminal(t *testing.T) {
	for _, c := range []struct{ standsBy, terminal, stops bool }{
		{standsBy: true},
		{standsBy: true, terminal: true, stops: true},
		{stops: true},
	} {
		ctx, s := NewSignals(context.Background())
		s.standsBy, s.terminal = c.standsBy, c.terminal
		s.Handle(syscall.SIGHUP)
		if stopped := ctx.Err() != nil; stopped != c.stops {
			t.Errorf("%+v: after SIGHUP, stopped is %v, want %v", c, stopped, c.stops)
		}
	}
}
