package httpapi

import (
	"crypto/rand"
	"slices"

	"leasehold/cluster"
	"leasehold/httpapi/wire"
	"leasehold/lease"
	"leasehold/strictjson"
)

var (
	batchFields = strictjson.Fields{Names: []string{"calls"}, Required: 1}
	callFields  = strictjson.Fields{Names: []string{"acquire", "renew", "release"}}
)

// batchItem is one element of the "calls" array of a batch. In this file, a call means such an
// element: an acquire, a renewal or a release. If err is nil, command is ready to be proposed.
type batchItem struct {
	call    string // "acquire", "renew" or "release"; empty if the item names no call
	name    string // name of the lease
	command lease.Command
	err     error
}

// batch executes several calls, each as if it were a separate request. If one call is refused, the
// other calls are not affected.
func (s *Server) batch(c *call) (response, error) {
	calls, err := decodeBatch(c.body, s.ttl)
	if err != nil {
		return response{}, err
	}
	commands := make([]lease.Command, 0, len(calls))
	for i := range calls {
		item := &calls[i]
		if item.err == nil {
			item.err = c.checkWrite(item.name)
		}
		if item.err == nil {
			commands = append(commands, item.command)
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
		outcome := cluster.Answer{Err: item.err}
		if item.err == nil {
			outcome, outcomes = outcomes[0], outcomes[1:]
		}
		r := s.batchResultOf(c, item, outcome)
		body.Results = append(body.Results, r)
		if item.call != "" {
			code := "ok"
			if r.Problem != nil {
				code = r.Problem.Code
			}
			s.meter.Answered(item.call, code)
		}
	}
	return response{body: body}, nil
}

// batchResultOf returns the response that the item would have received as a separate request.
func (s *Server) batchResultOf(c *call, item batchItem, outcome cluster.Answer) (r wire.BatchResult) {
	if outcome.Err != nil {
		p, _ := problem(s.limitRedirects(c, outcome.Err))
		if acquire, ok := item.command.(lease.Acquire); ok && item.err == nil {
			p.RequestID = acquire.RequestID
		}
		r.Problem = &p
		return r
	}
	switch cmd := item.command.(type) {
	case lease.Acquire:
		r.Acquire = new(grantOf(outcome.Outcome))
	case lease.Renew:
		r.Renew = new(grantOf(outcome.Outcome))
	case lease.Release:
		r.Release = new(releaseOf(cmd, outcome.Outcome))
	}
	return r
}

// decodeBatch reads the body of a batch. It returns an error only if the list itself is invalid. An
// invalid call sets the err field of its item.
func decodeBatch(body []byte, ttl strictjson.Bounds) (items []batchItem, err error) {
	err = strictjson.ReadObject(body, batchFields, func(r *strictjson.Reader, _ string) error {
		return r.Texts(wire.MaxCalls, func(text []byte) { items = append(items, decodeBatchItem(text, ttl)) })
	})
	return items, err
}

func decodeBatchItem(text []byte, ttl strictjson.Bounds) (item batchItem) {
	item.err = strictjson.ReadObject(text, callFields, func(r *strictjson.Reader, call string) error {
		if item.call != "" {
			return r.Refuse("is a second call in the same object; put each call in its own object")
		}
		item.call = call
		body, err := r.Text()
		if err != nil {
			return err
		}
		switch call {
		case "acquire":
			var cmd lease.Acquire
			cmd, err = decodeAcquire(body, ttl)
			if cmd.RequestID == "" {
				cmd.RequestID = "r-" + rand.Text()
			}
			if err == nil && cmd.Wait > 0 {
				err = &lease.FieldError{Field: "wait_ms", Detail: "must be 0 in a batch; send a waiting acquire as a separate request"}
			}
			item.name, item.command = cmd.Name, cmd
		case "renew":
			var cmd lease.Renew
			cmd, err = decodeRenew(body, ttl)
			item.name, item.command = cmd.Name, cmd
		case "release":
			var cmd lease.Release
			cmd, err = decodeRelease(body)
			item.name, item.command = cmd.Name, cmd
		}
		return err
	})
	if item.err == nil && item.call == "" {
		item.err = &lease.FieldError{Field: "body", Detail: "has no call; it must contain one of " + callFields.String()}
	}
	return item
}
