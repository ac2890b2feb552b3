package transport

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/faults"
	"leasehold/faults/lab"
	"leasehold/transport/conntest"
)

// Without fault injection, connections are not wrapped by package faulty.
func TestTransport_WithoutLab_NothingIsWrapped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, n1, n2 := openPair(t)
		near, err := n1.Raft().Dial(raft.ServerAddress(n2.Addr().String()), time.Second)
		if err != nil {
			t.Fatal(err)
		}
		if c := near.(*idleTimeoutConn).conn; c.faulty != nil || n1.links != nil {
			t.Errorf("the connection (a %T over a %T) has fault injection, want none", c, c.Conn)
		}
	})
}

// New Raft, probe and client connections stall until a cut ends, whether the cut is on the dialing
// or the accepting node, and in either direction.
func TestTransport_Lab_CutStallsNewConnections(t *testing.T) {
	for _, direction := range []faults.Direction{faults.Out, faults.In} {
		for _, at := range []string{"n1", "n2"} {
			synctest.Test(t, func(t *testing.T) {
				injectors := map[string]*lab.Injector{"n1": lab.New(nil, 1), "n2": lab.New(nil, 2)}
				m, n1, n2 := openPair(t, func(c *Config) { c.Lab = injectors[c.Self().ID] })
				start := time.Now()
				cut := func(at string, f faults.Fault) {
					f.Kind, f.DurationMillis = faults.Cut, 7000
					if _, err := injectors[at].Begin(f); err != nil {
						t.Fatal(err)
					}
				}
				cut(at, faults.Fault{Direction: direction})
				cut("n2", faults.Fault{Peers: []string{faults.Clients}})

				serveHTTP(t, n2)
				var all sync.WaitGroup
				all.Go(func() {
					c, err := n1.Raft().Dial("n2:1", 20*time.Second)
					if err != nil {
						t.Error(err)
						return
					}
					c.Close()
					conntest.WantElapsed(t, start, 7*time.Second)
				})
				all.Go(func() {
					c, err := n1.Probe(soon(t), "n2:1")
					if err != nil {
						t.Error(err)
						return
					}
					c.Close()
					conntest.WantElapsed(t, start, 7*time.Second)
				})
				all.Go(func() {
					checkHTTP(t, m.Host("client"), "n2:1")
					conntest.WantElapsed(t, start, 7*time.Second)
				})
				all.Wait()
			})
		}
	}
}
