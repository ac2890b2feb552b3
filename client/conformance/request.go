package conformance

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"leasehold/httpapi/wire"
)

// request is an HTTP request that a client has sent to a node.
type request struct {
	at     time.Time // when the network received it
	dialed time.Time // when the network accepted its connection
	node   *node
	method string
	uri    string
	header http.Header
	body   []byte

	// op is "acquire", "renew", "release" or "events", or empty for any other request. For a batch,
	// op and the fields below describe the first call.
	op        string
	name      string
	holder    string
	token     uint64
	requestID string
	wait      time.Duration

	// The network's mutex guards the remaining fields.
	status    int           // of the node's response; 0 while there is none
	responded time.Time     // when the network received that response
	fate      fate          // the network's latest interference
	answered  bool          // whether the node's response was passed on
	ended     time.Duration // in the story; 0 while the request is in flight
}

// parse fills in op and the fields that follow it.
func (r *request) parse(path string) {
	type call struct {
		wire.AcquireRequest
		WaitMillis float64        `json:"wait_ms"` // a node also accepts 1000.0
		Token      uint64         `json:"token"`
		Renewals   []wire.Renewal `json:"renewals"`
	}
	var body struct {
		call
		Calls []map[string]call `json:"calls"`
	}
	_ = json.Unmarshal(r.body, &body) // the node reports an invalid body
	op, c := strings.TrimPrefix(path, "/v1/"), body.call
	if op == "batch" && len(body.Calls) > 0 {
		for kind, first := range body.Calls[0] {
			op, c = kind, first
		}
	}
	if op == "renew-many" && len(c.Renewals) > 0 {
		op, c.Name, c.Token = "renew", c.Renewals[0].Name, c.Renewals[0].Token
	}
	switch op {
	case "acquire", "renew", "release", "events":
		r.op, r.name, r.holder, r.token = op, c.Name, c.Holder, c.Token
		r.requestID, r.wait = c.RequestID, time.Duration(c.WaitMillis)*time.Millisecond
	}
}

// succeeded reports whether this is a request for op to which the node has responded with 200.
func (r request) succeeded(op string) bool { return r.op == op && r.status == http.StatusOK }

// String describes the request for the story.
func (r request) String() string {
	switch {
	case r.op == "acquire" && r.wait > 0:
		return fmt.Sprintf("acquire %s (request_id %q, wait %v) at %s", r.name, r.requestID, r.wait, r.node.ID)
	case r.op == "acquire":
		return fmt.Sprintf("acquire %s (request_id %q) at %s", r.name, r.requestID, r.node.ID)
	case r.op == "renew", r.op == "release":
		return fmt.Sprintf("%s %s (token %d) at %s", r.op, r.name, r.token, r.node.ID)
	}
	return fmt.Sprintf("%s %s at %s", r.method, r.uri, r.node.ID)
}
