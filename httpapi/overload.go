package httpapi

import (
	"bytes"
	"io"
	"strings"

	"leasehold/cluster"
	"leasehold/internal/overload"
)

// A large response or a crowd of watchers can occupy every core, so that renewals and Raft's
// heartbeats are late. Such responses are therefore produced in turns (package overload), and admit
// refuses further requests for them while the wait for a turn is long. Streams have a line of their
// own, because a watcher that waited behind lists would fall behind the log. The backend protects its
// log in a similar way.

// bulkPaths are the endings of the paths whose response can be large or endless. The Kubernetes routes
// that list and watch end in "/leases" too.
var bulkPaths = []string{"/leases", "/v1/events", "/v1/log", tracePath, "/v1/snapshot"}

func (rt route) isBulk() bool {
	for _, ending := range bulkPaths {
		if rt.method == "GET" && strings.HasSuffix(rt.pattern, ending) {
			return true
		}
	}
	return false
}

// admit returns an error if the node is too overloaded to begin the response to a call.
func (s *Server) admit(c *call) error {
	if !c.bulk || s.turns.Admits() && s.streamTurns.Admits() {
		return nil
	}
	return &cluster.Unavailable{
		Reason: overload.Code,
		Detail: "this node receives more requests for lists, logs, backups and events than it can serve, and serves the holders of leases first",
	}
}

func (s *Server) encodeInOneTurn(body any) []byte {
	endTurn := s.turns.Take(overload.LongTurn)
	defer endTurn()
	var b bytes.Buffer
	encodeJSON(&b, body)
	return b.Bytes()
}

// encodeInTurns calls encode, which needs a turn for everything that it does between two writes. A
// write takes no turn, because it lasts as long as the client likes.
func (s *Server) encodeInTurns(w io.Writer, encode func(io.Writer) error) error {
	t := &turnWriter{w: w, turns: s.turns, endTurn: s.turns.Take(overload.LongTurn)}
	defer func() { t.endTurn() }()
	return encode(t)
}

type turnWriter struct {
	w       io.Writer
	turns   *overload.Turns
	endTurn func()
}

func (t *turnWriter) Write(p []byte) (int, error) {
	t.endTurn()
	n, err := t.w.Write(p)
	t.endTurn = t.turns.Take(overload.LongTurn)
	return n, err
}
