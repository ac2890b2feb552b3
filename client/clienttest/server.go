package clienttest

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"leasehold/client"
	"leasehold/lease"
)

// shutdownTime is enough for a client to close while the server responds. The slowest step is the
// withdrawal of a cancelled acquire, which takes 300 ms.
const shutdownTime = time.Second

// isVirtual reports whether t comes from the clock of a synctest bubble. That clock starts at the
// beginning of the year 2000 in UTC, when it is still 1999 in the zones further west.
func isVirtual(t time.Time) bool { return t.UTC().Year() == 2000 }

// Server is an in-memory leasehold server. It is safe for concurrent use.
//
// A method that is misused fails the test with Fatalf, which ends the calling goroutine.
type Server struct {
	t       testing.TB
	node    *node
	created time.Time

	hasForeignClients atomic.Bool // Config was called, so the server does not know all its clients

	mu      sync.Mutex       // guards clients
	clients []*client.Client // closed when the test ends
}

// NewServer returns a server without leases. In a test that uses [testing/synctest], call NewServer
// inside the bubble, with the bubble's t.
//
// The server needs no closing. When the test ends, any silence ends too, and the server continues to
// respond, so that the code under test can shut down.
func NewServer(t testing.TB) *Server {
	s := &Server{t: t, node: newNode(), created: time.Now()}
	t.Cleanup(s.cleanUp)
	return s
}

func (s *Server) cleanUp() {
	s.Resume() // otherwise each client would wait until its releases time out
	s.mu.Lock()
	clients := s.clients
	s.mu.Unlock()
	for _, c := range clients {
		_ = c.Close() // reports leases that were lost, which is what many tests intend
	}
	// The time of a bubble stops after the last cleanup. A goroutine that closes its own client when
	// t.Context ends would then block forever, and the bubble would panic.
	if s.hasForeignClients.Load() && isVirtual(s.created) {
		time.Sleep(shutdownTime)
	}
}

// Client returns a new client of the server, which is closed when the test ends. If holder is
// empty, [client.NewHolder] provides the name.
func (s *Server) Client(holder string) *client.Client {
	s.t.Helper()
	c, err := client.New(s.config(holder))
	if err != nil {
		s.t.Fatalf("clienttest: Client(%q): %v", holder, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clients = append(s.clients, c)
	return c
}

// Config returns the configuration that [Server.Client] uses. It is for code that calls
// [client.New] itself, and for tests that set further fields, such as OnError. Keep the field
// HTTPClient, which is the only way to reach the server. [Server.Silence] identifies the client by
// the holder that is given here, even if the field Holder is changed afterwards.
//
// The caller must close the client, or a synctest bubble panics with "blocked goroutines remain".
// A goroutine may do so when t.Context ends: the bubble's time runs for another second after that.
func (s *Server) Config(holder string) client.Config {
	s.t.Helper()
	s.hasForeignClients.Store(true)
	return s.config(holder)
}

func (s *Server) config(holder string) client.Config {
	s.t.Helper()
	// The time of a bubble cannot advance while a goroutine waits for a server outside the bubble, so
	// the test would hang.
	if isVirtual(time.Now()) && !isVirtual(s.created) {
		s.t.Fatalf("clienttest: the server was created outside this synctest bubble; call NewServer inside synctest.Test")
	}
	holder = cmp.Or(holder, client.NewHolder())
	n := s.node
	n.lock()
	defer n.unlock()
	if _, known := n.silenced[holder]; !known {
		n.silenced[holder] = n.allSilenced
	}
	return client.Config{
		Servers: []string{"http://" + self.Address}, DisableDiscovery: true, Holder: holder,
		HTTPClient: &http.Client{Transport: link{n, holder}},
	}
}

// Revoke ends the grant of the named lease as an operator would, and starts its lock delay, if it
// has one. As with a real server, the holder learns of the loss at its next renewal, so wait for
// [client.Lease.Done]. Revoke fails the test if the lease is not held or the reason is empty.
func (s *Server) Revoke(name, reason string) {
	s.t.Helper()
	if err := lease.CheckReason(reason); err != nil {
		s.t.Fatalf("clienttest: Revoke(%q): %v", name, err)
	}
	s.endGrant("Revoke", name, func(g *lease.Grant) lease.Command {
		return lease.Revoke{Name: name, Token: g.Token, Reason: reason}
	})
}

// Expire ends the grant of the named lease as if its TTL had passed, and starts its lock delay, if
// it has one. It fails the test if the lease is not held.
//
// The holder considers the lease held until its next renewal, even if another client has acquired
// the lease by then. A real server never expires a lease early, but a holder whose machine was
// suspended is in the same position. Use Expire to test that fencing tokens stop such a holder.
func (s *Server) Expire(name string) {
	s.t.Helper()
	s.endGrant("Expire", name, func(g *lease.Grant) lease.Command { return expiryOf(name, g) })
}

func (s *Server) endGrant(method, name string, command func(*lease.Grant) lease.Command) {
	s.t.Helper()
	n := s.node
	n.lock()
	defer n.unlock()
	l := n.table.Get(name)
	if l.State() != lease.Held {
		history := "no grant of this name is known"
		if last := n.table.LastEnded(name); last != nil {
			history = last.Why()
		}
		s.t.Fatalf("clienttest: %s(%q): the lease is not held: %s", method, name, history)
	}
	n.apply(command(l.Grant))
}

// Silence makes the server stop responding to the clients of the given holders, or to all clients
// if no holder is given. It acts like a network partition: requests block and watches
// stall, while TTLs continue to run. The leases of these clients become [client.Uncertain] and then
// [client.Lost], and expire on the server.
//
// Silence fails the test if a holder was never passed to [Server.Client] or [Server.Config].
func (s *Server) Silence(holders ...string) {
	s.t.Helper()
	s.node.lock()
	defer s.node.unlock()
	s.setSilenced("Silence", holders, true)
}

// Resume ends the silence for the clients of the given holders, or for all clients if no holder is
// given. The server executes the blocked requests whose clients still wait for a response. The other
// requests are lost.
//
// Resume fails the test if a holder was never passed to [Server.Client] or [Server.Config].
func (s *Server) Resume(holders ...string) {
	s.t.Helper()
	n := s.node
	n.lock()
	defer n.unlock()
	s.setSilenced("Resume", holders, false)
	close(n.resumed)
	n.resumed = make(chan struct{})
	n.awaitReconnects()
}

// setSilenced changes the given holders, or all present and future holders if none is given. The
// caller must hold the node's mutex.
func (s *Server) setSilenced(method string, holders []string, silenced bool) {
	s.t.Helper()
	n := s.node
	if len(holders) == 0 {
		n.allSilenced, holders = silenced, slices.Collect(maps.Keys(n.silenced))
	}
	for _, holder := range holders {
		if _, known := n.silenced[holder]; !known {
			s.t.Fatalf("clienttest: %s(%q): no client has this holder; pass the name that was given to Client or Config", method, holder)
		}
		n.silenced[holder] = silenced
	}
}
