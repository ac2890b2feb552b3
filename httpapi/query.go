package httpapi

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"leasehold/internal/utf8text"
	"leasehold/lease"
)

// via is the query parameter that a node adds when it redirects a request to the leader. Its value
// is the ID of the redirecting node.
const via = "via"

// parseQuery parses the query of a request, and refuses parameters that are malformed, repeated or
// not in known. net/url would silently drop a malformed parameter and use the first of two
// duplicates. Strictness matters here: a client that misspells "consistency" must not silently get
// a different kind of read.
func parseQuery(raw string, known []string) (map[string]string, error) {
	if raw == "" {
		return nil, nil
	}
	values := make(map[string]string)
	for pair := range strings.SplitSeq(raw, "&") {
		rawName, rawValue, _ := strings.Cut(pair, "=")
		name, err := unescape("query", rawName)
		if err != nil {
			return nil, err
		}
		if name != via && !slices.Contains(known, name) {
			return nil, unknownParameter(name, known)
		}
		if _, twice := values[name]; twice {
			return nil, &lease.FieldError{Field: name, Detail: "is given twice in the query"}
		}
		if values[name], err = unescape(name, rawValue); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// unescape decodes a name or a value of a query. The error names the parameter.
func unescape(param, raw string) (string, error) {
	bad := func(format string, args ...any) error {
		return &lease.FieldError{Field: param, Detail: fmt.Sprintf(format, args...)}
	}
	if strings.Contains(raw, ";") {
		return "", bad(`has a ";", which does not separate parameters; use & as the separator, or %%3B for a literal semicolon`)
	}
	if strings.Contains(raw, "+") {
		// A plus sign means a space in form encoding, and itself elsewhere in a URL. Lease names
		// may contain a plus sign, so guessing could select the wrong lease.
		return "", bad(`has a bare "+", which is ambiguous; use %%2B for a plus sign or %%20 for a space`)
	}
	text, err := url.PathUnescape(raw)
	if err != nil {
		return "", bad("is badly escaped: %v", err)
	}
	if !utf8.ValidString(text) {
		return "", bad("is not valid UTF-8")
	}
	return text, nil
}

func unknownParameter(name string, known []string) error {
	detail := "is not a parameter of this endpoint, which takes none"
	if len(known) > 0 {
		detail = "is not a parameter of this endpoint, which takes " + strings.Join(known, ", ")
	}
	if name == "" {
		return &lease.FieldError{Field: "query", Detail: "has a parameter without a name"}
	}
	return &lease.FieldError{Field: utf8text.Clip(name), Detail: detail}
}
