package transport

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
)

// These are the channels that a preamble can request, as they are passed to Config.Admit.
const (
	ChannelRaft  = "raft"
	ChannelProbe = "probe"
	ChannelJoin  = "join"
)

// magic begins every frame. Its first byte differs from the first byte of an HTTP request (a
// letter) and of a TLS handshake (0x16).
const magic = "\x00LSH"

// version is the version of the protocol that doc.go describes.
const version = 1

// These are the frame kinds of a preamble.
const (
	kindRaft  byte = 1
	kindProbe byte = 2
	kindJoin  byte = 3
)

// These are the frame kinds of a response.
const (
	kindOK      byte = 1
	kindRefused byte = 2
)

// probeRequest is the byte that requests a fresh Hello on a probe connection.
const probeRequest byte = '?'

const (
	headerLen  = len(magic) + 4
	maxBody    = math.MaxUint16
	maxRefusal = 1024 // a refusal's text is truncated to this many bytes
)

// errNotNode means that the received bytes do not follow the protocol between nodes.
var errNotNode = errors.New("the peer is not a leasehold node")

// frame is a preamble or a response.
type frame struct {
	version byte
	kind    byte
	body    []byte
}

// newFrame returns a frame of the current version whose body is the JSON encoding of v. It fails if
// the body is longer than maxBody.
func newFrame(kind byte, v any) (frame, error) {
	body, err := json.Marshal(v)
	if err != nil {
		return frame{}, err
	}
	if len(body) > maxBody {
		return frame{}, fmt.Errorf("frame body of %d bytes exceeds the limit of %d bytes", len(body), maxBody)
	}
	return frame{version, kind, body}, nil
}

// bytes encodes the frame into one buffer, so that a single write can send it in one packet.
func (f frame) bytes() []byte {
	b := make([]byte, 0, headerLen+len(f.body))
	b = append(b, magic...)
	b = append(b, f.version, f.kind)
	b = binary.BigEndian.AppendUint16(b, uint16(len(f.body)))
	return append(b, f.body...)
}

// readFrame reads exactly one frame. It does not read ahead, because the following bytes belong to
// the next owner of the connection. It returns errNotNode as soon as the magic is wrong, io.EOF if
// the stream ends before the frame, and io.ErrUnexpectedEOF if it ends inside the frame.
func readFrame(r io.Reader) (frame, error) {
	var header [headerLen]byte
	mark, rest := header[:len(magic)], header[len(magic):]
	if _, err := io.ReadFull(r, mark); err != nil {
		return frame{}, err
	}
	if string(mark) != magic {
		return frame{}, errNotNode
	}
	if _, err := io.ReadFull(r, rest); err != nil {
		return frame{}, noEOF(err)
	}
	f := frame{version: rest[0], kind: rest[1]}
	f.body = make([]byte, binary.BigEndian.Uint16(rest[2:]))
	if _, err := io.ReadFull(r, f.body); err != nil {
		return frame{}, noEOF(err)
	}
	return f, nil
}

// noEOF converts io.EOF to io.ErrUnexpectedEOF, so that a truncated frame does not look like a
// clean disconnect.
func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// checkVersion returns an error if the frame has a different protocol version. The message is
// worded for the logs of both nodes.
func (f frame) checkVersion() error {
	if f.version == version {
		return nil
	}
	return fmt.Errorf("protocol version mismatch: received version %d, expected version %d; run the same release on both nodes", f.version, version)
}

// hello decodes the body of a preamble or an ok response. It ignores unknown fields, so that a
// later release can add fields.
func (f frame) hello() (Hello, error) {
	var h Hello
	if err := json.Unmarshal(f.body, &h); err != nil {
		return Hello{}, fmt.Errorf("cannot decode the other node's hello: %w", err)
	}
	return h, nil
}

// sender returns the node ID in a preamble, or "" if the preamble cannot be decoded.
func (f frame) sender() string {
	h, _ := f.hello()
	return h.ID
}

// channel returns the name of the channel that a preamble requests.
func (f frame) channel() (string, error) {
	switch f.kind {
	case kindRaft:
		return ChannelRaft, nil
	case kindProbe:
		return ChannelProbe, nil
	case kindJoin:
		return ChannelJoin, nil
	}
	return "", fmt.Errorf("unknown channel %d", f.kind)
}

// RefusedError means that the remote node was reached but refused this node.
type RefusedError struct {
	Address string // the address that was dialed
	Text    string // the reason that the remote node gave
	From    Hello  // the remote node's Hello
	// RemovedAt is the log index of a configuration that no longer includes this node. It is 0
	// unless this node was refused because it was removed.
	RemovedAt uint64
	// MovedTo is the address that the cluster has on record for this node. It is empty unless this
	// node was refused because it uses a different address.
	MovedTo string
}

func (e *RefusedError) Error() string {
	return fmt.Sprintf("node at %s refused: %s", e.Address, e.Text)
}

// Removed is the error with which Config.Admit refuses a former member. Index is the log index of a
// configuration that no longer includes that member.
type Removed struct{ Index uint64 }

func (e *Removed) Error() string {
	return fmt.Sprintf("you were removed from the cluster at index %d", e.Index)
}

// Moved is the error with which Config.Admit refuses a member that uses a stale address. Address is
// the address that the cluster has on record for that member.
type Moved struct{ Address string }

func (e *Moved) Error() string { return "this member has moved to " + e.Address }

// refusal is the body of a frame of kind refused.
type refusal struct {
	Text      string `json:"text"`
	From      Hello  `json:"from"`
	RemovedAt uint64 `json:"removed_at,omitempty"`
	MovedTo   string `json:"moved_to,omitempty"`
}

// newRefusal returns the frame that reports a refusal and its reason to the dialer.
func newRefusal(reason error, self Hello) (frame, error) {
	text := reason.Error()
	if len(text) > maxRefusal {
		text = strings.ToValidUTF8(text[:maxRefusal], "") + "…"
	}
	r := refusal{Text: text, From: self}
	if removed, ok := errors.AsType[*Removed](reason); ok {
		r.RemovedAt = removed.Index
	}
	if moved, ok := errors.AsType[*Moved](reason); ok {
		r.MovedTo = moved.Address
	}
	return newFrame(kindRefused, r)
}

// parseResponse decodes a response from the node at address. It returns a refusal as a
// *RefusedError.
func (f frame) parseResponse(address string) (Hello, error) {
	if err := f.checkVersion(); err != nil {
		return Hello{}, err
	}
	switch f.kind {
	case kindOK:
		return f.hello()
	case kindRefused:
		var r refusal
		if err := json.Unmarshal(f.body, &r); err != nil {
			return Hello{}, fmt.Errorf("cannot decode the other node's refusal: %w", err)
		}
		return Hello{}, &RefusedError{Address: address, Text: r.Text, From: r.From, RemovedAt: r.RemovedAt, MovedTo: r.MovedTo}
	}
	return Hello{}, errNotNode
}
