package transport

import (
	"testing"
	"testing/synctest"
)

func TestTransport_ConnectedFrom_EndsWithLastConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, n1, n2 := openPair(t)
		expect := func(when string, connected bool, notices int) {
			t.Helper()
			synctest.Wait()
			if got := n2.ConnectedFrom("n1"); got != connected || len(n2.Disconnects()) != notices {
				t.Fatalf("%s: connected is %v with %d notices, want %v with %d", when, got, len(n2.Disconnects()), connected, notices)
			}
		}
		probe(t, n2, n1.Addr().String())
		expect("with a connection in the other direction", false, 0)

		p := probe(t, n1, n2.Addr().String())
		dialed, err := n1.DialRaft(soon(t), Member{}, n2.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		accepted, err := n2.Raft().Accept()
		if err != nil {
			t.Fatal(err)
		}
		expect("with two connections", true, 0)
		p.Close()
		dialed.Close()
		expect("while Raft may still process a request", true, 0)
		accepted.Close()
		accepted.Close()
		expect("after the last connection", false, 1)
		probe(t, n1, n2.Addr().String())
		expect("after a reconnect", true, 1)
	})
}

func TestTransport_ConnectedFrom_IgnoresDialerWithoutID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, n2 := openPair(t)
		n2.addInbound(new(conn), "")
		if n2.ConnectedFrom("") {
			t.Error("the connection is counted, although closing it would not undo that")
		}
	})
}
