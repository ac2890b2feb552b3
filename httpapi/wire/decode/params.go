package decode

import (
	"fmt"
	"net/http"
	"strconv"

	"leasehold/internal/strictjson"
	"leasehold/internal/utf8text"
	"leasehold/lease"
)

// Integer parses the value of a query parameter or a header as an integer within bounds.
func Integer(name, text string, bounds strictjson.Bounds) (uint64, error) {
	n, ok := bounds.Parse(text)
	if !ok {
		return 0, &lease.FieldError{Field: name, Detail: fmt.Sprintf("must be %v, not %q", bounds, utf8text.Clip(text))}
	}
	return n, nil
}

// Prefix checks the value of a query parameter that holds a prefix of a lease name. It may be empty.
func Prefix(param, text string) (string, error) {
	if text == "" {
		return "", nil
	}
	if err := lease.CheckPrefix(text); err != nil {
		_, detail := FieldOf(err)
		return "", &lease.FieldError{Field: param, Detail: detail}
	}
	return text, nil
}

// UnrenewedHeader makes a renewal conditional. Its value is a log index, which the client takes
// from an earlier response about the grant. The renewal is refused if the grant was renewed after
// that index. Without the condition, an attempt that the network has delayed could restore an old
// value or TTL. This package only parses the header; package cluster checks the condition.
const UnrenewedHeader = "X-Leasehold-Unrenewed-Since"

// UnrenewedSince returns the index in [UnrenewedHeader], or nil if the request has no such header.
func UnrenewedSince(h http.Header) (*uint64, error) {
	values := h[UnrenewedHeader]
	if len(values) == 0 {
		return nil, nil
	}
	if len(values) > 1 {
		return nil, &lease.FieldError{Field: UnrenewedHeader, Detail: "is given twice"}
	}
	since, err := strconv.ParseUint(values[0], 10, 64)
	if err != nil {
		return nil, &lease.FieldError{Field: UnrenewedHeader, Detail: fmt.Sprintf("must be an index, not %q", utf8text.Clip(values[0]))}
	}
	return &since, nil
}
