package httpapi

import (
	"io"

	"leasehold/fsm"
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
	// The state never changes, whoever leads while it is sent.
	encode := func(w io.Writer) error { return fsm.WriteSnapshot(w, state) }
	return answer{encode: encode, contentType: "application/octet-stream", at: positionOf(state.Applied)}, nil
}
