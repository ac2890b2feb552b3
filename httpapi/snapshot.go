package httpapi

import (
	"net/http"
	"time"

	"leasehold/fsm"
	"leasehold/lease"
)

// fileTimeout is how long a client may take to receive a piece of a file.
const fileTimeout = 30 * time.Second

// snapshot answers with a backup: the state of the cluster as the state machine writes it.
func (s *Server) snapshot(c *call) (answer, error) {
	consistency, err := c.consistency()
	if err != nil {
		return answer{}, err
	}
	state, err := s.backend.Backup(c.r.Context(), consistency)
	if err != nil {
		return answer{}, err
	}
	return answer{state: state, at: positionOf(state.Applied)}, nil
}

// writeState sends a state while it is encoded. It never changes, whoever leads meanwhile.
func (s *Server) writeState(w http.ResponseWriter, r *http.Request, state *lease.Snapshot, at position) error {
	s.setHeader(w.Header(), "application/octet-stream", at)
	w.WriteHeader(http.StatusOK)
	if r.Method == http.MethodHead {
		return nil
	}
	out := deadlineWriter{w, http.NewResponseController(w)}
	err := fsm.WriteSnapshot(out, state)
	if err == nil {
		err = out.control.Flush()
	}
	_ = out.control.SetWriteDeadline(time.Time{}) // the connection may serve other requests
	return err
}

// deadlineWriter gives each write a deadline of its own: a file takes as long as it takes, as long
// as somebody reads it.
type deadlineWriter struct {
	http.ResponseWriter
	control *http.ResponseController
}

func (p deadlineWriter) Write(data []byte) (int, error) {
	_ = p.control.SetWriteDeadline(time.Now().Add(fileTimeout)) // every connection has deadlines
	return p.ResponseWriter.Write(data)
}
