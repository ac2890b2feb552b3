package httpapi

import (
	"leasehold/cluster"
	"leasehold/httpapi/wire"
)

// The endpoints in this file act on the node that receives the request, and are never redirected.

const (
	timeoutPath = "/v1/timeout"
	compactPath = "/v1/compact"
)

// setUpManual enables the endpoints if the node is in manual mode.
func (s *Server) setUpManual(manual *cluster.Manual) {
	s.manual = manual
	if manual == nil {
		s.disableRoute(timeoutPath, s.whyNotManual())
		s.disableRoute(compactPath, s.whyNotManual())
	}
}

func (s *Server) whyNotManual() string {
	return "manual mode is off because node " + s.nodeID + " was not started with --lab-manual; for a local cluster, run: leasehold cluster restart --manual"
}

// timeout handles POST /v1/timeout.
func (s *Server) timeout(c *call) (response, error) {
	if err := c.checkNoBody(); err != nil {
		return response{}, err
	}
	term, err := s.manual.Timeout(c.r.Context())
	return response{body: wire.Timeout{Node: s.nodeID, Term: term}}, err
}

// compact handles POST /v1/compact.
func (s *Server) compact(c *call) (response, error) {
	if err := c.checkNoBody(); err != nil {
		return response{}, err
	}
	index, err := s.manual.Compact(c.r.Context())
	return response{body: wire.Compaction{Node: s.nodeID, SnapshotIndex: index}}, err
}
