package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode"

	"leasehold/cluster"
	"leasehold/internal/render"
	"leasehold/lease"
	"leasehold/strictjson"
)

// This file explains the mistakes that people make when they type requests by hand.

// exampleBodies holds a valid body for the routes that are typed most often, by pattern.
var exampleBodies = map[string]string{
	"/v1/acquire":             `{"name":"jobs/a","holder":"alice","ttl_ms":10000}`,
	"/v1/renew":               `{"name":"jobs/a","holder":"alice","token":4}`,
	"/v1/release":             `{"name":"jobs/a","holder":"alice","token":4}`,
	"/v1/revoke":              `{"name":"jobs/a","token":4,"reason":"stuck"}`,
	"/v1/registers/{name...}": `{"value":"hello","token":4}`,
}

// maxEcho is the number of bytes of an invalid body that an error message repeats.
const maxEcho = 120

// explainSyntax adds the received body and an example to the error about a body that is not JSON.
// The usual cause is that the shell has removed the quotes or expanded an empty variable, so the
// body differs from what the user typed. Any other error is returned unchanged.
func (c *call) explainSyntax(err error) error {
	e, ok := errors.AsType[*strictjson.FieldError](err)
	if !ok || len(c.body) == 0 || json.Valid(c.body) {
		return err
	}
	detail := fmt.Sprintf("%s. The server received: %s", e.Detail, echo(c.body))
	if example, ok := exampleBodies[c.r.Pattern]; ok {
		detail += fmt.Sprintf(" (check the shell's quotes and variables; a valid example is -d '%s')", example)
	}
	return &strictjson.FieldError{Field: e.Field, Detail: detail}
}

// echo returns the start of a body as printable text on one line.
func echo(body []byte) string {
	text := strings.Map(func(r rune) rune {
		switch {
		case unicode.IsSpace(r):
			return ' '
		case !unicode.IsPrint(r):
			return unicode.ReplacementChar
		}
		return r // Map has already replaced invalid UTF-8
	}, string(body[:min(len(body), maxEcho)]))
	if len(body) > maxEcho {
		text += "…"
	}
	return text
}

// isMissingToken reports whether a request lacks its required field "token".
func isMissingToken(err error) bool {
	e, ok := errors.AsType[*strictjson.FieldError](err)
	return ok && e.Field == "token" && strings.HasPrefix(e.Detail, "is missing")
}

// isUnknownTokenOfHolder reports whether the current holder of a lease has sent a token that the
// server knows nothing about. That is usually a typing mistake. But the sender can also be an earlier
// process with the same holder name whose grant ended long ago, so it must still be told to stop.
func isUnknownTokenOfHolder(err error) bool {
	e, ok := errors.AsType[*cluster.Refusal](err)
	return ok && errors.Is(err, lease.ErrLost) && e.Result.Ended == nil && heldBySameHolder(err)
}

// involvesSlots reports whether the lease table has explained a refusal in terms of slots.
func involvesSlots(err error) bool {
	e, ok := errors.AsType[*cluster.Refusal](err)
	return ok && render.HasDetail(e.Result)
}
