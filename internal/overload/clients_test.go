package overload

import (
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

func TestClients_RefuseOnlyAfterALongWaitInALongQueue(t *testing.T) {
	for _, tt := range []struct {
		name        string
		connections int
		wait        time.Duration
		wantRefused int64
	}{
		{"a burst", 100, maxArrivalWait - time.Millisecond, 0},
		{"a pause", shortLine, time.Hour, 0},
		{"an overload", 100, maxArrivalWait, 100 - shortLine},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := NewClients(func() bool { return true })
			c.arrivals <- struct{}{} // Another connection is waiting for the processor.
			var refused atomic.Int64
			for range tt.connections {
				go func() {
					if !c.Admit() {
						refused.Add(1)
					}
				}()
			}
			time.Sleep(tt.wait)
			<-c.arrivals
			synctest.Wait()
			if got := refused.Load(); got != tt.wantRefused {
				t.Errorf("%s: %d connections were refused; want %d", tt.name, got, tt.wantRefused)
			}
		})
	}
}
