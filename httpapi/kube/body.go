package kube

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

// Body contains the relevant fields of a request body, which is a Lease or the options of a DELETE.
// All other fields are ignored, because Kubernetes clients send whole objects that may have fields
// of later API versions.
type Body struct {
	Name    string
	UID     string // uid of the Lease that the client read last, which is the grant's token
	Holder  string
	Seconds int64
	DryRun  bool
}

// protobufPrefix starts every protobuf body. Any other body is JSON.
var protobufPrefix = []byte("k8s\x00")

// Read decodes a Lease from JSON or protobuf.
func Read(body []byte) (Body, error) {
	if raw, ok := bytes.CutPrefix(body, protobufPrefix); ok {
		return readProtobuf(raw)
	}
	var l struct {
		Metadata struct{ Name, UID string }
		Spec     struct {
			HolderIdentity       string
			LeaseDurationSeconds int64
		}
	}
	if err := json.Unmarshal(body, &l); err != nil {
		return Body{}, fmt.Errorf("is not a valid Lease in JSON: %w", err)
	}
	return Body{Name: l.Metadata.Name, UID: l.Metadata.UID, Holder: l.Spec.HolderIdentity, Seconds: l.Spec.LeaseDurationSeconds}, nil
}

// errVersion refuses a DELETE with a precondition on resourceVersion. The server cannot enforce
// that precondition, because a renewal could be applied just before the revoke.
var errVersion = errors.New("has a precondition on resourceVersion, but only uid is supported; nothing was deleted")

// ReadDelete reads the options of a DELETE, which may be absent.
func ReadDelete(body []byte) (Body, error) {
	var b Body
	raw, isProtobuf := bytes.CutPrefix(body, protobufPrefix)
	switch {
	case len(body) == 0:
		return b, nil
	case isProtobuf:
		options, err := unwrap(raw)
		if err != nil {
			return b, err
		}
		return b, eachField(options, func(n protowire.Number, text []byte, _ uint64) error {
			switch n {
			case 2: // preconditions
				return eachField(text, func(n protowire.Number, text []byte, _ uint64) error {
					switch n {
					case 1:
						b.UID = string(text)
					case 2:
						return errVersion
					}
					return nil
				})
			case 5:
				b.DryRun = true
			}
			return nil
		})
	}
	var options struct {
		Preconditions struct{ UID, ResourceVersion string }
		DryRun        []string
	}
	if err := json.Unmarshal(body, &options); err != nil {
		return b, fmt.Errorf("is not a valid DeleteOptions object in JSON: %w", err)
	}
	if options.Preconditions.ResourceVersion != "" {
		return b, errVersion
	}
	return Body{UID: options.Preconditions.UID, DryRun: len(options.DryRun) > 0}, nil
}

// readProtobuf reads Unknown{2: Lease{1: ObjectMeta{1: name, 5: uid}, 2: LeaseSpec{1:
// holderIdentity, 2: leaseDurationSeconds}}}.
func readProtobuf(body []byte) (b Body, err error) {
	raw, err := unwrap(body)
	if err != nil {
		return b, err
	}
	err = eachField(raw, func(part protowire.Number, inner []byte, _ uint64) error {
		if part > 2 {
			return nil
		}
		return eachField(inner, func(n protowire.Number, text []byte, number uint64) error {
			switch [2]protowire.Number{part, n} {
			case [2]protowire.Number{1, 1}:
				b.Name = string(text)
			case [2]protowire.Number{1, 5}:
				b.UID = string(text)
			case [2]protowire.Number{2, 1}:
				b.Holder = string(text)
			case [2]protowire.Number{2, 2}:
				b.Seconds = int64(int32(number))
			}
			return nil
		})
	})
	return b, err
}

// unwrap returns the encoded object inside a protobuf envelope.
func unwrap(envelope []byte) (raw []byte, err error) {
	err = eachField(envelope, func(n protowire.Number, text []byte, _ uint64) error {
		if n == 2 {
			raw = text
		}
		return nil
	})
	return raw, err
}

var errProtobuf = errors.New("is not a valid Kubernetes object in protobuf")

// eachField calls do for each field of a protobuf message. text is set for a string or a nested
// message, and number is set for a varint.
func eachField(message []byte, do func(n protowire.Number, text []byte, number uint64) error) error {
	for len(message) > 0 {
		n, kind, size := protowire.ConsumeTag(message)
		if size < 0 {
			return errProtobuf
		}
		message = message[size:]
		var text []byte
		var number uint64
		switch kind {
		case protowire.BytesType:
			text, size = protowire.ConsumeBytes(message)
		case protowire.VarintType:
			number, size = protowire.ConsumeVarint(message)
		default:
			size = protowire.ConsumeFieldValue(n, kind, message)
		}
		if size < 0 {
			return errProtobuf
		}
		message = message[size:]
		if err := do(n, text, number); err != nil {
			return err
		}
	}
	return nil
}
