package httpapi

import (
	"leasehold/httpapi/wire"
	"leasehold/httpapi/wire/decode"
	"leasehold/httpapi/wire/render"
	"leasehold/lease"
)

func (s *Server) putRegister(c *call) (response, error) {
	name := c.r.PathValue("name")
	if err := lease.CheckName(name); err != nil {
		return response{}, err
	}
	if err := c.checkWrite(name); err != nil {
		return response{}, err
	}
	cmd, err := decode.Write(name, c.body)
	if err != nil {
		return response{}, err
	}
	if err := c.checkConnected(); err != nil {
		return response{}, err
	}
	out, err := s.backend.Write(c.r.Context(), cmd)
	if err != nil {
		return response{}, &writeError{err}
	}
	return response{body: render.Write(cmd, out.Result, out.ClusterID), at: positionOf(out.Result.Entry)}, nil
}

func (s *Server) getRegister(c *call) (response, error) {
	name := c.r.PathValue("name")
	if err := lease.CheckName(name); err != nil {
		return response{}, err
	}
	consistency, err := c.consistency()
	if err != nil {
		return response{}, err
	}
	reg, read, err := s.backend.Register(c.r.Context(), name, consistency)
	if err != nil {
		return response{}, err
	}
	body := RegisterOf(name, reg)
	body.ClusterID, body.Term, body.Index = read.ClusterID, read.Term, read.Index
	body.StaleRead = staleRead(read)
	return response{body: body, at: position{read.Term, read.Index}}, nil
}

// writeError wraps the error of a register write. It needs its own advice, because a write is not
// idempotent: a retry writes a second time.
type writeError struct{ err error }

func (e *writeError) Error() string { return e.err.Error() }
func (e *writeError) Unwrap() error { return e.err }

// RegisterOf converts a register to its JSON form, without the log position of the read. reg is nil
// for a register that has never been written.
func RegisterOf(name string, reg *lease.Register) wire.Register { return render.Register(name, reg) }
