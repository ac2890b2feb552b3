package localredis

import (
	"sync"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
)

// Server is a Redis that runs.
type Server struct {
	redis *miniredis.Miniredis

	clients sync.Map // by *server.Peer, that are connected

	mu   sync.Mutex
	last time.Time // up to when its TTLs have passed; guarded by mu
}

// Start listens on address; with port 0 on a free one.
func Start(address string) (*Server, error) {
	s := &Server{redis: miniredis.NewMiniRedis(), last: time.Now()}
	if err := s.redis.StartAddr(address); err != nil {
		return nil, err
	}
	s.redis.Server().SetPreHook(func(from *server.Peer, _ string, _ ...string) bool {
		if s.isClient(from) {
			s.passTime()
		}
		return false // the command goes on
	})
	return s, nil
}

// Address is where it listens.
func (s *Server) Address() string { return s.redis.Addr() }

// Close stops it.
func (s *Server) Close() { s.redis.Close() }

// isClient tells a client's command from one that a script calls. For that one no time
// must pass: the script has the whole Redis to itself. Only a client comes without a
// context, with its first command.
func (s *Server) isClient(from *server.Peer) bool {
	if from.Ctx == nil {
		s.clients.Store(from, nil)
		from.OnDisconnect(func() { s.clients.Delete(from) })
	}
	_, known := s.clients.Load(from)
	return known
}

// passTime brings the TTLs up to date before a command looks at them: by themselves
// they stand still.
func (s *Server) passTime() {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	s.redis.FastForward(now.Sub(s.last))
	s.last = now
}
