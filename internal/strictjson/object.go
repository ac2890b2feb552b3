package strictjson

import (
	"fmt"
	"slices"
	"strings"

	"leasehold/internal/utf8text"
)

// FieldError reports an invalid field.
type FieldError struct {
	Field  string // "body" for the whole object
	Detail string // completes a sentence that begins with the field name
}

func (e *FieldError) Error() string { return e.Field + " " + e.Detail }

// Fields lists the fields that an object may have, at most 64.
type Fields struct {
	Names    []string
	Required int // the first Required names must be present
}

func (f Fields) String() string {
	required, optional := strings.Join(f.Names[:f.Required], ", "), strings.Join(f.Names[f.Required:], ", ")
	switch {
	case optional == "":
		return required
	case required == "":
		return optional
	}
	return required + " and optionally " + optional
}

// ReadObject decodes the object in data. For each field it calls member, which must read the value
// with one of the methods of r. ReadObject returns the first error from member, or a *[FieldError].
func ReadObject(data []byte, known Fields, member func(r *Reader, name string) error) error {
	r := &Reader{data: data, field: "body"}
	if r.skipSpace(); r.pos == len(data) {
		return r.Refuse("is empty; send one JSON object with the fields %s", known)
	}
	if !r.consume('{') {
		return r.Refuse("must be one JSON object with the fields %s", known)
	}
	if err := r.members(known, func(name string) error { return member(r, name) }); err != nil {
		return err
	}
	if r.skipSpace(); r.pos != len(data) {
		return r.Refuse("has extra data after the JSON object, at byte %d", r.pos)
	}
	return nil
}

// members reads up to the closing brace, and checks that no required member is missing.
func (r *Reader) members(known Fields, member func(string) error) error {
	seen, err := r.pairs(known, member)
	if err != nil {
		return err
	}
	for i, name := range known.Names[:known.Required] {
		if seen&(1<<i) == 0 {
			return &FieldError{name, "is missing; required: " + strings.Join(known.Names[:known.Required], ", ")}
		}
	}
	return nil
}

// pairs reads names and values up to the closing brace. Bit i of seen stands for
// name i.
func (r *Reader) pairs(known Fields, member func(string) error) (seen uint64, err error) {
	if r.skipSpace(); r.consume('}') {
		return 0, nil
	}
	for {
		i, err := r.name(known)
		if err != nil {
			return 0, err
		}
		name := known.Names[i]
		if seen&(1<<i) != 0 {
			return 0, &FieldError{name, "is given twice"}
		}
		seen |= 1 << i

		r.field = name
		if err := member(name); err != nil {
			return 0, err
		}
		r.field = "body"

		r.skipSpace()
		if r.consume('}') {
			return seen, nil
		}
		if !r.consume(',') {
			return 0, r.invalid("a comma or a closing brace is missing")
		}
		r.skipSpace()
	}
}

// name reads the name of a member up to its value, and returns its index among the
// known ones.
func (r *Reader) name(known Fields) (int, error) {
	if r.peek() != '"' {
		return 0, r.invalid("expected a field name in double quotes")
	}
	text, err := r.text()
	if err != nil {
		return 0, err
	}
	r.skipSpace()
	if !r.consume(':') {
		return 0, r.invalid("a colon is missing")
	}
	r.skipSpace()
	if len(text) == 0 {
		return 0, r.Refuse("has a field without a name")
	}
	for i, name := range known.Names {
		if string(text) == name {
			return i, nil
		}
	}
	return 0, unknownField(string(text), known)
}

func unknownField(name string, known Fields) error {
	detail := fmt.Sprintf("is not a field of this object; the fields are %s", known)
	if i := slices.IndexFunc(known.Names, func(k string) bool { return strings.EqualFold(k, name) }); i >= 0 {
		detail = fmt.Sprintf("is not a field; did you mean %q? Field names are case-sensitive", known.Names[i])
	}
	return &FieldError{utf8text.Clip(name), detail}
}
