package localredis

import (
	"sync"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
)

// Server is a running Redis server.
type Server struct {
	redis *miniredis.Miniredis

	clients sync.Map // set of connected clients, keyed by *server.Peer

	mu   sync.Mutex
	last time.Time // when the TTLs were last updated; guarded by mu
}

// Start starts a server that listens on address. Port 0 selects a free port.
func Start(address string) (*Server, error) {
	s := &Server{redis: miniredis.NewMiniRedis(), last: time.Now()}
	if err := s.redis.StartAddr(address); err != nil {
		return nil, err
	}
	s.redis.Server().SetPreHook(func(from *server.Peer, _ string, _ ...string) bool {
		if s.isClient(from) {
			s.passTime()
		}
		return false // let miniredis execute the command
	})
	return s, nil
}

// Address returns the address on which the server listens.
func (s *Server) Address() string { return s.redis.Addr() }

// Close stops the server.
func (s *Server) Close() { s.redis.Close() }

// isClient reports whether a command comes from a client and not from a Lua script. Time must not
// advance for the commands of a script, because a script runs atomically. A client is recognized by
// its first command, which is the only kind of command that has no context.
func (s *Server) isClient(from *server.Peer) bool {
	if from.Ctx == nil {
		s.clients.Store(from, nil)
		from.OnDisconnect(func() { s.clients.Delete(from) })
	}
	_, known := s.clients.Load(from)
	return known
}

// passTime updates the TTLs before a command reads them. In miniredis, TTLs do not decrease by
// themselves.
func (s *Server) passTime() {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	s.redis.FastForward(now.Sub(s.last))
	s.last = now
}
