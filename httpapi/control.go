package httpapi

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"leasehold/httpapi/internal/control"
	"leasehold/httpapi/wire"
	"leasehold/internal/strictjson"
	"leasehold/internal/utf8text"
	"leasehold/lease"
)

// The endpoint in this file crashes, pauses and restarts the processes of a local cluster. The node
// that receives the request runs the script, so the request is never redirected and needs no quorum.

const controlPath = "/v1/control"

// setUpControl enables the endpoint if the node has a script.
func (s *Server) setUpControl(script string) {
	if script == "" {
		s.disableRoute(controlPath, "process control is off because node "+s.nodeID+" was not started with --lab-control; the nodes of a local cluster (leasehold cluster start) have that flag")
		return
	}
	s.script = control.New(script)
}

// control handles POST /v1/control.
func (s *Server) control(c *call) (response, error) {
	r, err := decodeControl(c.body)
	if err == nil {
		err = s.checkControlled(r.Node)
	}
	if err != nil {
		return response{}, err
	}
	c.notes = []any{"action", r.Action, "node", r.Node}
	c.routine = r.Action == control.Status
	// A node that shuts down waits for its requests, and the running script may be waiting for that node.
	// So a request must not keep waiting for its turn.
	ctx, cancel := context.WithCancel(c.r.Context())
	defer cancel()
	defer context.AfterFunc(s.stopping, cancel)()
	done, err := s.script.Begin(ctx, r.Action, r.Node, func(began time.Time, success bool) {
		if control.ChangesOneNode(r.Action) {
			s.trace.Control(r.Action, r.Node, began, success)
		}
	})
	if err != nil && s.stopping.Err() != nil {
		return response{}, fmt.Errorf("%w: nothing happened, because node %s is shutting down; send the request to another node, or retry later", control.ErrFailed, s.nodeID)
	} else if err != nil {
		return response{}, err
	}
	select {
	case result := <-done:
		if result.Err != nil {
			return response{}, result.Err
		}
		if r.Node == s.nodeID {
			// A node that has paused itself gets here only after it was resumed.
			result.State = control.Running
		}
		return response{body: wire.Control{Node: r.Node, Action: r.Action, State: result.State, Output: result.Output}}, nil
	case <-s.stopping.Done():
		if r.Action == control.Manual || r.Action == control.Automatic {
			return response{body: wire.Control{Node: r.Node, Action: r.Action, State: control.Stopped}}, nil
		}
		// The script may be waiting for "cluster.sh stop", which is waiting for this node.
		return response{}, fmt.Errorf("%w: node %s is shutting down, and the script continues without it; ask another node for the status", control.ErrFailed, s.nodeID)
	}
}

// checkControlled returns an error unless id may be passed to the script.
func (s *Server) checkControlled(id string) error {
	var ids []string
	for _, p := range s.knownMembers() {
		ids = append(ids, p.ID)
	}
	switch {
	case id != s.nodeID && !slices.Contains(ids, id):
		return &lease.FieldError{Field: "node", Detail: fmt.Sprintf("is %s, which is not a member; the members are %s", utf8text.Clip(id), strings.Join(ids, ", "))}
	case !control.IsPlainID(id):
		return &lease.FieldError{Field: "node", Detail: fmt.Sprintf("is %s, which the script would not understand as a node ID", utf8text.Clip(id))}
	}
	return nil
}

var controlFields = strictjson.Fields{Names: []string{"node", "action"}, Required: 2}

func decodeControl(body []byte) (wire.ControlRequest, error) {
	var c wire.ControlRequest
	err := strictjson.ReadObject(body, controlFields, func(r *strictjson.Reader, name string) (err error) {
		if name == "node" {
			c.Node, err = r.String()
			return err
		}
		if c.Action, err = r.String(); err == nil && !slices.Contains(control.Actions, c.Action) {
			return r.Refuse("must be one of %s", strings.Join(control.Actions, ", "))
		}
		return err
	})
	return c, err
}
