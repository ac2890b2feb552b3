package swarm

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestConn_OnNarrowLink_WaitsBehindOtherConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(Plan{Proxied: true}, false)
		defer w.abort()
		listener, err := w.net.Host("a2:1").Listen("a2:1")
		if err != nil {
			t.Fatal(err)
		}
		sender := addFake(t, w, "n1", "a1:1").process
		sender.machine.rate = 10_000
		begun := time.Now()
		var accepted net.Conn
		for _, size := range []int{20_000, 1} {
			dialed, err := network{w.net.Host("a1:1"), sender}.Dial(t.Context(), "a2:1")
			if err != nil {
				t.Fatal(err)
			}
			if accepted, err = listener.Accept(); err != nil {
				t.Fatal(err)
			}
			if _, err := dialed.(*conn).write(make([]byte, size)); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		if _, err := accepted.Read(make([]byte, 1)); err != nil || time.Since(begun) != 2*time.Second {
			t.Errorf("the read returned %v after %v; want the byte after the 2 s that the first write takes", err, time.Since(begun))
		}
	})
}

func TestConn_Held_DeliversAfterItsSenderHasClosedIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(Plan{}, false)
		defer w.abort()
		listener, err := w.net.Host("a2:1").Listen("a2:1")
		if err != nil {
			t.Fatal(err)
		}
		dialed, err := network{w.net.Host("a1:1"), addFake(t, w, "n1", "a1:1").process}.Dial(t.Context(), "a2:1")
		if err != nil {
			t.Fatal(err)
		}
		accepted, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		c := dialed.(*conn)
		c.held = true
		if _, err := c.Write([]byte("late")); err != nil {
			t.Fatal(err)
		}
		c.Close()
		begun := time.Now()
		time.AfterFunc(time.Minute, c.forward)
		if got, err := io.ReadAll(accepted); string(got) != "late" || err != nil || time.Since(begun) != time.Minute {
			t.Errorf("got %q, %v after %v; want the write after a minute", got, err, time.Since(begun))
		}
	})
}
