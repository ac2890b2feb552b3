package httpapi

import (
	"strings"

	"leasehold/cluster"
	"leasehold/httpapi/wire"
	"leasehold/httpapi/wire/decode"
	"leasehold/internal/strictjson"
)

const tracePath = "/v1/trace"

// The default and the bounds of the limit parameter. The largest page has room for a whole trace.
const defaultTraceLimit = 2000

var traceLimit = strictjson.Bounds{What: "a whole number", Min: 1, Max: 20000}

// setUpTrace enables the endpoint if the node has a trace.
func (s *Server) setUpTrace(trace *cluster.Trace) {
	s.trace = trace
	if trace == nil {
		s.disableRoute(tracePath, "tracing is off because node "+s.nodeID+" was not started with --lab; restart the node with that flag")
	}
}

// readTrace handles GET /v1/trace. It is never redirected, because each node has its own trace.
func (s *Server) readTrace(c *call) (response, error) {
	after, err := c.integer("after", decode.AnyIndex, 0)
	if err != nil {
		return response{}, err
	}
	limit, err := c.integer("limit", traceLimit, defaultTraceLimit)
	if err != nil {
		return response{}, err
	}
	page := s.trace.Read(after, int(limit))
	envelope := wire.Trace{
		Node: s.nodeID, BootID: page.BootID, NowMicros: page.Now.Microseconds(),
		Dropped: page.Dropped, More: page.More, Records: []wire.TraceRecord{},
	}
	return viewsResponse(envelope, page.Records, traceRecordOf, position{}), nil
}

func traceRecordOf(r cluster.TraceRecord) wire.TraceRecord {
	return wire.TraceRecord{
		Seq: r.Seq, AtMicros: r.At.Microseconds(), Type: r.Type.String(),
		Term: r.Term, Role: strings.ToLower(r.Role.String()), CommitIndex: r.CommitIndex, LastIndex: r.LastIndex,
		Peer: r.Peer, RPC: r.RPC.String(), RequestTerm: r.RequestTerm,
		LogIndex: r.LogIndex, LogTerm: r.LogTerm, Entries: int(r.Entries), Transfer: r.Transfer,
		Request: r.Request, ResponseTerm: r.ResponseTerm, Success: r.Success, Error: r.Error,
		Leader: r.Leader, LastTerm: r.LastTerm, LeaderCommit: r.LeaderCommit, ComparedTerm: r.ComparedTerm,
		Stored: r.Stored.String(), StoredTerm: r.StoredTerm, Kind: r.Kind,
		Action: r.Action, BeganMicros: r.Began.Microseconds(),
	}
}
