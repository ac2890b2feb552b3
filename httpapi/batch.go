package httpapi

import (
	"slices"

	"leasehold/cluster"
	"leasehold/httpapi/wire"
	"leasehold/httpapi/wire/decode"
	"leasehold/httpapi/wire/render"
	"leasehold/lease"
)

// batch executes several acquires, renewals and releases, each as if it were a separate request. If
// one of these calls is refused, the other calls are not affected.
func (s *Server) batch(c *call) (response, error) {
	calls, err := decode.Batch(c.body, s.ttlBounds)
	if err != nil {
		return response{}, err
	}
	commands := make([]lease.Command, 0, len(calls))
	for i := range calls {
		item := &calls[i]
		if item.Err == nil {
			item.Err = c.checkWrite(item.Name)
		}
		if item.Err == nil {
			commands = append(commands, item.Command)
		}
	}
	if err := c.checkConnected(); err != nil {
		// A release is still useful after its client has disconnected, so execute the releases, as
		// POST /v1/release would.
		commands = slices.DeleteFunc(commands, func(c lease.Command) bool { _, ok := c.(lease.Release); return !ok })
		if len(commands) > 0 {
			_, _ = s.backend.Batch(c.r.Context(), commands)
		}
		return response{}, err
	}
	var outcomes []cluster.Answer
	if len(commands) > 0 {
		if outcomes, err = s.backend.Batch(c.r.Context(), commands); err != nil {
			return response{}, err
		}
	}
	body := wire.Batch{Results: make([]wire.BatchResult, 0, len(calls))}
	for _, item := range calls {
		outcome := cluster.Answer{Err: item.Err}
		if item.Err == nil {
			outcome, outcomes = outcomes[0], outcomes[1:]
		}
		r := s.batchResultOf(c, item, outcome)
		body.Results = append(body.Results, r)
		if item.Kind != "" {
			code := "ok"
			if r.Problem != nil {
				code = r.Problem.Code
			}
			s.meter.Answered(item.Kind, code)
		}
	}
	return response{body: body}, nil
}

// batchResultOf returns the response that the item would have received as a separate request.
func (s *Server) batchResultOf(c *call, item decode.Call, outcome cluster.Answer) (r wire.BatchResult) {
	if outcome.Err != nil {
		p, _ := problem(s.limitRedirects(c, outcome.Err))
		if acquire, ok := item.Command.(lease.Acquire); ok && item.Err == nil {
			p.RequestID = acquire.RequestID
		}
		r.Problem = &p
		return r
	}
	switch cmd := item.Command.(type) {
	case lease.Acquire:
		r.Acquire = new(grantOf(outcome.Outcome))
	case lease.Renew:
		r.Renew = new(grantOf(outcome.Outcome))
	case lease.Release:
		r.Release = new(render.Release(cmd, outcome.Result))
	}
	return r
}
