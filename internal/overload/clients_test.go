package overload

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestClients_WaitOnlyWhileTheyMustGiveWay(t *testing.T) {
	for mustGiveWay, want := range map[bool]int64{false: 2, true: 0} {
		synctest.Test(t, func(t *testing.T) {
			c := NewClients(func() bool { return mustGiveWay })
			c.yielder <- struct{}{} // Another client is waiting for the processor.
			var returned atomic.Int64
			for _, call := range []func(){c.GiveWay, func() { c.Admit() }} {
				go func() {
					call()
					returned.Add(1)
				}()
			}
			synctest.Wait()
			if got := returned.Load(); got != want {
				t.Errorf("with mustGiveWay = %v, %d calls returned without waiting; want %d", mustGiveWay, got, want)
			}
			<-c.yielder
		})
	}
}

func TestClients_RefuseAfterALongWait_CountingAPauseAsOneStep(t *testing.T) {
	for _, tt := range []struct {
		name         string
		pause, step  time.Duration
		wantAdmitted int64 // of 100 connections
	}{
		{"a burst", 0, 30 * time.Millisecond, 100},
		{"a pause during a burst", time.Hour, time.Millisecond, 100},
		{"an overload", 0, 100 * time.Millisecond, 30},
		{"an overload whose steps resemble pauses", 0, 5 * time.Second, 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := NewClients(func() bool {
				time.Sleep(tt.step) // The caller waits for the processor.
				return true
			})
			c.steps.Store(int64(time.Minute)) // An earlier overload must not count.
			c.arrivals <- struct{}{}
			var connections sync.WaitGroup
			var admitted atomic.Int64
			for range 100 {
				connections.Go(func() {
					if c.Admit() {
						admitted.Add(1)
					}
				})
			}
			time.Sleep(tt.step + tt.pause)
			synctest.Wait()
			<-c.arrivals
			connections.Wait()
			if got := admitted.Load(); got != tt.wantAdmitted {
				t.Errorf("%s: %d connections were admitted; want %d", tt.name, got, tt.wantAdmitted)
			}
		})
	}
}
