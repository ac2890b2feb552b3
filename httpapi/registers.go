package httpapi

import (
	"leasehold/cluster"
	"leasehold/httpapi/wire"
	"leasehold/lease"
	"leasehold/strictjson"
)

func (s *Server) putRegister(c *call) (response, error) {
	name := c.r.PathValue("name")
	if err := lease.CheckName(name); err != nil {
		return response{}, err
	}
	if err := c.checkWrite(name); err != nil {
		return response{}, err
	}
	cmd, err := decodeWrite(name, c.body)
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
	return response{body: writeOf(cmd, out), at: positionOf(out.Result.Entry)}, nil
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

var writeFields = strictjson.Fields{Names: []string{"value", "token", "lease"}, Required: 1}

// decodeWrite reads the body of a write to the named register.
func decodeWrite(register string, body []byte) (lease.Write, error) {
	cmd := lease.Write{Register: register}
	err := strictjson.ReadObject(body, writeFields, func(r *strictjson.Reader, name string) (err error) {
		switch name {
		case "value":
			cmd.Value, err = checkedString(r, lease.CheckValue)
		case "token":
			cmd.Token, err = r.Uint(anyToken)
		case "lease":
			cmd.Lease, err = checkedString(r, lease.CheckNameOrSlot)
		}
		return err
	})
	if err != nil {
		return cmd, err
	}
	return cmd, cmd.Check() // a write that names a lease must also have a token
}

func writeOf(cmd lease.Write, out cluster.Outcome) wire.Write {
	r, reg := out.Result, out.Result.Register
	return wire.Write{
		Name: reg.Name, Value: reg.Value, Index: r.Entry.Index, Token: cmd.Token, Lease: cmd.Lease,
		Fenced: cmd.Token != 0, Verdict: string(lease.Accepted), HighestToken: reg.HighestToken,
		Accepted: reg.Accepted, Refused: reg.Refused, ClusterID: out.ClusterID, Term: r.Entry.Term,
	}
}

// RegisterOf converts a register to its JSON form, without the log position of the read. reg is nil
// for a register that has never been written.
func RegisterOf(name string, reg *lease.Register) wire.Register {
	w := wire.Register{Name: name, Writes: []wire.RegisterWrite{}}
	if reg == nil {
		return w
	}
	w.Value, w.HighestToken, w.Accepted, w.Refused = reg.Value, reg.HighestToken, reg.Accepted, reg.Refused
	for _, write := range reg.Writes {
		w.Writes = append(w.Writes, wire.RegisterWrite{
			Index: write.Index, Token: write.Token, Lease: write.Lease, Verdict: string(write.Verdict), At: wallTime(write.At),
		})
	}
	return w
}
