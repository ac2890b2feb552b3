package httpapi

import (
	"fmt"

	"leasehold/faults"
	"leasehold/faults/lab"
	"leasehold/httpapi/wire"
	"leasehold/httpapi/wire/render"
	"leasehold/internal/utf8text"
	"leasehold/lease"
)

// The endpoints in this file control the faults of the node that receives the request, and are
// never redirected to the leader. A node that is not in lab mode refuses them.

const faultsPath = "/v1/faults"

func (s *Server) checkLab() error {
	if s.lab == nil {
		return fmt.Errorf("%w: fault injection is off because node %s was not started with --lab; restart the node with that flag", errForbidden, s.nodeID)
	}
	return nil
}

func (s *Server) faults(*call) (response, error) {
	if err := s.checkLab(); err != nil {
		return response{}, err
	}
	return response{body: s.faultsOf(s.lab.List())}, nil
}

func (s *Server) beginFault(c *call) (response, error) {
	if err := s.checkLab(); err != nil {
		return response{}, err
	}
	f, err := faults.Parse(c.body)
	if err == nil {
		err = f.ValidateOn(s.nodeID)
	}
	if err != nil {
		return response{}, err
	}
	if f.Kind == faults.EntryLimit && s.manual == nil {
		return response{}, &lease.FieldError{Field: "fault", Detail: "cannot be entry_limit: " + s.whyNotManual()}
	}
	c.notes = []any{"fault", f}
	a, err := s.lab.Prepare(f)
	if err != nil {
		return response{}, err
	}
	// The fault must be active before the client learns of it, but must not block this response.
	c.exemptWrites(a)
	s.lab.Start(a)
	return response{body: faultOf(a), after: func() { c.exemptWrites(nil) }}, nil
}

// exemptWrites lets the responses on the call's connection bypass a fault. A nil fault ends that.
func (c *call) exemptWrites(fault *lab.Active) {
	if conn, ok := c.r.Context().Value(connKey{}).(*clientConn); ok {
		if link, ok := conn.Conn.(interface{ ExemptWrites(*lab.Active) }); ok {
			link.ExemptWrites(fault)
		}
	}
}

func (s *Server) healFault(c *call) (response, error) {
	if err := s.checkLab(); err != nil {
		return response{}, err
	}
	if err := c.checkNoBody(); err != nil {
		return response{}, err
	}
	id := c.r.PathValue("id")
	if id == "" || len(id) > maxFaultID {
		return response{}, &lease.FieldError{Field: "id", Detail: fmt.Sprintf("must be 1 to %d bytes; GET %s lists the active faults", maxFaultID, faultsPath)}
	}
	a := s.lab.Heal(id)
	if a == nil {
		return response{}, fmt.Errorf("%w: fault %s is not active on node %s; it may have ended already", errNotFound, utf8text.Clip(id), s.nodeID)
	}
	return response{body: s.faultsOf([]*lab.Active{a})}, nil
}

func (s *Server) healFaults(c *call) (response, error) {
	if err := s.checkLab(); err != nil {
		return response{}, err
	}
	if err := c.checkNoBody(); err != nil {
		return response{}, err
	}
	return response{body: s.faultsOf(s.lab.HealAll())}, nil
}

// maxFaultID is the maximum length of a fault ID in a path, in bytes.
const maxFaultID = 64

func (s *Server) faultsOf(list []*lab.Active) wire.Faults {
	body := wire.Faults{Node: s.nodeID, Faults: make([]wire.Fault, 0, len(list)), HeldBack: s.lab.HeldBack()}
	for _, a := range list {
		body.Faults = append(body.Faults, faultOf(a))
	}
	return body
}

func faultOf(a *lab.Active) wire.Fault {
	return wire.Fault{ID: a.ID, RemainingMillis: render.CeilMillis(a.Remaining()), Fault: a.Fault}
}
