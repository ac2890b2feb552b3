package httpapi

import (
	"fmt"
	"net/http"
	"strconv"

	"leasehold/lease"
	"leasehold/utf8text"
)

// unrenewedHeader makes a renew conditional. It has the index of an earlier response about the
// grant, and the renew is refused if the grant was renewed after that index. Otherwise an attempt
// that the network has delayed could bring back an old value or TTL. cluster/unrenewed.go decides.
const unrenewedHeader = "X-Leasehold-Unrenewed-Since"

const renewPath = "/v1/renew"

// refuseStrayCondition refuses the header on a route that would ignore it, because its sender
// relies on a check that would not be made.
func refuseStrayCondition(r *http.Request, rt route) error {
	if _, given := r.Header[unrenewedHeader]; given && rt.pattern != renewPath {
		return &lease.FieldError{Field: unrenewedHeader, Detail: "is supported only by POST " + renewPath + "; send a conditional renew by itself"}
	}
	return nil
}

// unrenewedSince returns the index in the header, or nil if the request has no such header.
func (c *call) unrenewedSince() (*uint64, error) {
	values := c.r.Header[unrenewedHeader]
	if len(values) == 0 {
		return nil, nil
	}
	if len(values) > 1 {
		return nil, &lease.FieldError{Field: unrenewedHeader, Detail: "is given twice"}
	}
	since, err := strconv.ParseUint(values[0], 10, 64)
	if err != nil {
		return nil, &lease.FieldError{Field: unrenewedHeader, Detail: fmt.Sprintf("must be an index, not %q", utf8text.Clip(values[0]))}
	}
	return &since, nil
}
