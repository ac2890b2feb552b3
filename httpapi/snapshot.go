package httpapi

import (
	"net/http"

	"leasehold/fsm"
	"leasehold/lease"
)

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
	if err := fsm.WriteSnapshot(w, state); err != nil {
		return err
	}
	return http.NewResponseController(w).Flush()
}
