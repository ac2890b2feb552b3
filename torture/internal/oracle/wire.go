package oracle

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"slices"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

// The parts of the protocol between nodes (see package transport) that a [Conn] relies on.
const (
	frameHeader = 8 // bytes; the last two are the length of the body
	frameKind   = 5 // the offset of the kind in the header
	kindRaft    = 1
	kindJoin    = 3
	// piece is the size of the writes into which package transport splits a long request.
	piece = 16 << 10
	// ProgressByte reports that a long request is still arriving. It precedes the response.
	ProgressByte = 0xc1
)

// Requests up to shortRequest bytes are cached, because periodic ones repeat byte for byte and
// decoding would dominate the cost of a run.
const (
	shortRequest   = 256
	cachedRequests = 64
)

// Join stands for a request to join the cluster, or to change an address.
type Join struct{}

// Conn decodes the bytes on a connection that a process has dialed. A Raft connection begins with
// one frame in each direction, and then carries one request at a time.
type Conn struct {
	p       *Process
	address string // that was dialed

	// The fields below are guarded by p.checker.mu.
	state    connState
	peer     hello
	sent     []byte // of the request that is being written
	received []byte // of the frame or response that is being read
	pending  any    // the request whose response is to be checked, or nil
	accepted []byte // the latest response that accepted an AppendEntries
}

type connState int

const (
	connNew      connState = iota
	connGreeting           // the preamble of a Raft connection is sent, and its response is not complete
	connRaft
	connIgnored // another channel, or the data of a snapshot, after which Raft closes the connection
)

// hello is the part of a transport.Hello that says who responds.
type hello struct {
	Member
	Address string `json:"address"`
}

// Dialed returns the decoder for a new connection to an address.
func (p *Process) Dialed(address string) *Conn { return &Conn{p: p, address: address} }

// Sent checks bytes that the process writes. If they complete a request, Sent returns it: a pointer
// to one of Raft's request types, which the caller must not change, or a [Join].
func (c *Conn) Sent(b []byte) (request any) {
	c.p.checker.mu.Lock()
	defer c.p.checker.mu.Unlock()
	switch c.state {
	case connNew:
		c.state = connIgnored
		if len(b) >= frameHeader && b[frameKind] == kindRaft {
			c.state = connGreeting
		} else if len(b) >= frameHeader && b[frameKind] == kindJoin {
			return Join{}
		}
	case connRaft:
		if c.sent = append(c.sent, b...); len(b) != piece {
			return c.takeRequest()
		}
	}
	return nil
}

// takeRequest decodes and checks the request in c.sent. It returns nil if that is incomplete.
func (c *Conn) takeRequest() any {
	request := c.p.decodeRequest(c.sent)
	if request == nil || c.p.history == nil {
		return nil
	}
	c.sent, c.received, c.pending = c.sent[:0], c.received[:0], request
	if _, ok := request.(*raft.InstallSnapshotRequest); ok {
		c.state = connIgnored
	}
	c.checkRequest(request)
	return request
}

// Received checks bytes that the process has read.
func (c *Conn) Received(b []byte) {
	c.p.checker.mu.Lock()
	defer c.p.checker.mu.Unlock()
	switch c.state {
	case connGreeting:
		c.received = append(c.received, b...)
		if len(c.received) >= frameHeader && len(c.received) >= frameHeader+int(binary.BigEndian.Uint16(c.received[frameHeader-2:])) {
			_ = json.Unmarshal(c.received[frameHeader:], &c.peer) // after a refusal nothing more is sent
			c.state, c.received = connRaft, nil
		}
	case connRaft:
		for len(b) > 0 && b[0] == ProgressByte && (len(c.sent) > 0 || len(c.received) == 0) {
			b = b[1:]
		}
		if len(b) == 0 {
			return
		}
		if len(c.sent) > 0 { // the request ended with a whole piece
			c.takeRequest()
		}
		c.received = append(c.received, b...)
		c.takeResponse()
	}
}

func (c *Conn) takeResponse() {
	if c.pending != nil {
		c.checkAddressee()
	}
	switch request := c.pending.(type) {
	case *raft.AppendEntriesRequest:
		var response raft.AppendEntriesResponse
		if IsHeartbeat(request) || bytes.Equal(c.received, c.accepted) || !decodeResponse(c.received, &response) {
			return
		}
		if response.Success {
			c.accepted = append(c.accepted[:0], c.received...)
		} else {
			c.p.rejected[rejection{c.peer.Member, request.Term}] = true
		}
	case *raft.RequestVoteRequest:
		var response raft.RequestVoteResponse
		if decodeResponse(c.received, &response) && response.Granted {
			c.checkVote(request.Term)
		}
	}
}

// IsHeartbeat reports whether a request says nothing about the log.
func IsHeartbeat(r *raft.AppendEntriesRequest) bool {
	return r.PrevLogEntry == 0 && len(r.Entries) == 0 && r.LeaderCommitIndex == 0
}

var msgpack codec.MsgpackHandle

// decodeRequest decodes a byte for the kind of a request, followed by the request in MessagePack.
func (p *Process) decodeRequest(b []byte) any {
	if len(b) == 0 {
		return nil
	}
	request := p.decoded[string(b)]
	if request != nil {
		return request
	}
	switch b[0] {
	case 0:
		request = new(raft.AppendEntriesRequest)
	case 1:
		request = new(raft.RequestVoteRequest)
	case 2:
		request = new(raft.InstallSnapshotRequest)
	case 3:
		request = new(raft.TimeoutNowRequest)
	case 4:
		request = new(raft.RequestPreVoteRequest)
	default:
		return nil
	}
	// The decoded request refers to its input, and the caller reuses b.
	if codec.NewDecoderBytes(slices.Clone(b[1:]), &msgpack).Decode(request) != nil {
		return nil
	}
	if len(b) <= shortRequest {
		if len(p.decoded) == cachedRequests {
			clear(p.decoded)
		}
		p.decoded[string(b)] = request
	}
	return request
}

// decodeResponse decodes an error text followed by a response. It reports whether the response is
// complete and the text is empty.
func decodeResponse(b []byte, response any) bool {
	var failure string
	decoder := codec.NewDecoderBytes(b, &msgpack)
	return decoder.Decode(&failure) == nil && decoder.Decode(response) == nil && failure == ""
}
