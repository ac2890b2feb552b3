package supervise

import (
	"context"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// atTerminal returns signals that watch a simulated terminal, which is open, and a function that
// changes the state of that terminal.
func atTerminal(t *testing.T) (context.Context, *Signals, func(terminalState)) {
	t.Helper()
	var state atomic.Int64
	set := func(to terminalState) { state.Store(int64(to)) }
	set(terminalOpen)
	ctx, s := NewSignals(context.Background())
	s.terminal, s.readTerminal = terminalOpen, func() terminalState { return terminalState(state.Load()) }
	s.forwards = true // keeps the bubble from calling package signal
	go s.watchTerminal()
	t.Cleanup(func() {
		set(noTerminal)
		time.Sleep(time.Minute) // the bubble fails if a goroutine still watches the terminal then
	})
	return ctx, s, set
}

func TestHangUp_StopsAServiceOnlyIfItMayMeanAClosedTerminal(t *testing.T) {
	services := map[string]func(*Signals){
		"reloads":    func(s *Signals) { s.ReloadOnHangUp() },
		"runs a job": func(s *Signals) { _, _ = s.jobStarts() },
		"stands by":  (*Signals).StandBy,
	}
	const hangUp, never = time.Minute, time.Hour
	for name, c := range map[string]struct {
		disconnect, leaderExit time.Duration
		stopsReloader          bool
	}{
		"open":                        {never, never, false},
		"closed just before":          {hangUp - 1900*time.Millisecond, hangUp - 1900*time.Millisecond, true},
		"closed just after":           {hangUp + 1900*time.Millisecond, hangUp + 1900*time.Millisecond, true},
		"closed earlier":              {hangUp - 3*time.Second, hangUp - 3*time.Second, false},
		"closed later":                {hangUp + 3*time.Second, hangUp + 3*time.Second, false},
		"only disconnected, just now": {hangUp - time.Second, never, true},
		"only disconnected, earlier":  {time.Second, never, false},
		"a slow leader has exited":    {time.Second, hangUp - time.Second, true},
		"a slow leader exits next":    {time.Second, hangUp + time.Second, true},
	} {
		for service, become := range services {
			synctest.Test(t, func(t *testing.T) {
				ctx, s, set := atTerminal(t)
				become(s)
				defer time.AfterFunc(c.disconnect-1, func() { set(terminalDisconnected) }).Stop()
				defer time.AfterFunc(c.leaderExit, func() { set(noTerminal) }).Stop()
				time.Sleep(hangUp)
				s.Handle(syscall.SIGHUP)
				time.Sleep(time.Minute)
				want := c.stopsReloader || service != "reloads" && c.leaderExit > hangUp
				if stopped := ctx.Err() != nil; stopped != want {
					t.Errorf("terminal %s, process %s: after HUP, stopped is %v, want %v", name, service, stopped, want)
				}
			})
		}
	}
}

func TestHangUp_StopsAnyOtherProcess(t *testing.T) {
	ctx, s := NewSignals(context.Background())
	s.Handle(syscall.SIGHUP)
	if ctx.Err() == nil {
		t.Error("HUP did not stop a process that is not a service")
	}
}

// The process is suspended just after it has noticed that its terminal has closed. It handles the
// HUP only after it has been resumed.
func TestHangUp_SuspensionDoesNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, s := NewSignals(context.Background())
		var reads atomic.Int64
		s.terminal, s.forwards = terminalOpen, true
		s.readTerminal = func() terminalState {
			if reads.Add(1) == 2 {
				time.Sleep(time.Hour)
			}
			return noTerminal
		}
		s.ReloadOnHangUp()
		go s.watchTerminal()
		time.Sleep(time.Hour + time.Second)
		s.Handle(syscall.SIGHUP)
		time.Sleep(time.Minute)
		if ctx.Err() == nil {
			t.Error("HUP did not stop the process after its suspension")
		}
	})
}
