package clienttest

import (
	"cmp"
	"net/http"
	"sync"
	"testing"
	"time"

	"leasehold/client"
	"leasehold/lease"
)

// Server is an in-memory leasehold server. It is safe for concurrent use.
//
// A method that is misused fails the test with Fatalf, which ends the calling goroutine.
type Server struct {
	t       testing.TB
	node    *node
	created time.Time

	mu      sync.Mutex       // guards clients
	clients []*client.Client // closed when the test ends
}

// NewServer returns a server without leases, which stops when the test ends. In a test that uses
// [testing/synctest], call NewServer inside the bubble, with the bubble's t.
func NewServer(t testing.TB) *Server {
	s := &Server{t: t, node: newNode(), created: time.Now()}
	t.Cleanup(s.close)
	return s
}

func (s *Server) close() {
	s.Resume() // otherwise each client would wait until its releases time out
	s.mu.Lock()
	clients := s.clients
	s.mu.Unlock()
	for _, c := range clients {
		_ = c.Close() // reports leases that were lost, which is what many tests intend
	}
	s.node.stop()
}

// Client returns a new client of the server, which is closed when the test ends. If holder is
// empty, [client.NewHolder] provides the name.
func (s *Server) Client(holder string) *client.Client {
	s.t.Helper()
	c, err := client.New(s.Config(holder))
	if err != nil {
		s.t.Fatalf("clienttest: Client(%q): %v", holder, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clients = append(s.clients, c)
	return c
}

// Config returns the configuration that [Server.Client] uses. It is for code that calls
// [client.New] itself, and for tests that set further fields, such as OnError. The caller must
// close the client. Keep the field HTTPClient, which is the only way to reach the server.
func (s *Server) Config(holder string) client.Config {
	s.t.Helper()
	// The clock of a bubble starts in the year 2000. Its time cannot advance while a goroutine waits
	// for a server outside the bubble, so the test would hang.
	if time.Now().Year() < s.created.Year()-1 {
		s.t.Fatalf("clienttest: the server was created outside this synctest bubble; call NewServer inside synctest.Test")
	}
	holder = cmp.Or(holder, client.NewHolder())
	n := s.node
	n.lock()
	defer n.unlock()
	n.holders[holder] = true
	return client.Config{
		Servers: []string{self.Address}, DisableDiscovery: true, Holder: holder,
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
// if no holder is given. The effect is that of a network partition: requests block and watches
// stall, while TTLs continue to run. The leases of these clients become [client.Uncertain] and then
// [client.Lost], and expire on the server.
//
// Silence fails the test if a holder was never passed to [Server.Client] or [Server.Config].
func (s *Server) Silence(holders ...string) {
	s.t.Helper()
	n := s.node
	n.lock()
	defer n.unlock()
	for _, holder := range holders {
		if !n.holders[holder] {
			s.t.Fatalf("clienttest: Silence(%q): no client has this holder; pass the name that was given to Client or Config", holder)
		}
		n.silenced[holder] = true
	}
	n.allSilenced = n.allSilenced || len(holders) == 0
}

// Resume ends the silence for all clients, and does nothing if there is none. The server executes
// the blocked requests whose clients still wait for a response. The other requests are lost.
func (s *Server) Resume() {
	n := s.node
	n.lock()
	defer n.unlock()
	n.allSilenced = false
	clear(n.silenced)
	close(n.resumed)
	n.resumed = make(chan struct{})
	n.awaitReconnects()
}
