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

// weight says how the requests of a route give way under overload.
type weight int

const (
	urgent weight = iota // renewals, releases, status requests and whatever operators need
	small                // yields the processor to urgent work
	bulk                 // also takes turns, and may be refused, because the response can be large or endless
)

func (rt route) weight() weight {
	switch rt.pattern {
	case "/v1/acquire", "/v1/batch", "/v1/leases/{name...}", "/v1/requests/{request_id...}", "/v1/registers/{name...}":
		return small
	case "/v1/events", "/v1/log", tracePath, "/v1/snapshot":
		return bulk
	}
	if rt.method == "GET" && strings.HasSuffix(rt.pattern, "/leases") { // also the lists and watches of Kubernetes
		return bulk
	}
	return urgent
}

// admit returns when the node can begin a call, or returns an error if it is too overloaded.
func (s *Server) admit(c *call) error {
	if c.weight == urgent {
		return nil
	}
	s.yielder.Yield()
	if c.weight == bulk && !(s.turns.Admits() && s.streamTurns.Admits()) {
		return errOverloaded
	}
	return nil
}

var errOverloaded error = &cluster.Unavailable{
	Reason: overload.Code,
	Detail: "this node receives more requests for lists, logs, backups and events than it can serve, and serves the holders of leases first",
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
