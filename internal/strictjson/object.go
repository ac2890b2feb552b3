package strictjson

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"slices"
	"strings"
	"sync"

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
	r := readers.Get().(*Reader)
	defer readers.Put(r)
	r.field = "body"
	r.input = *bytes.NewBuffer(data) // the decoder reads a Buffer without copying it
	r.decoder.Reset(&r.input, checkedByReader)
	if len(bytes.Trim(data, space)) == 0 {
		return r.Refuse("is empty; send one JSON object with the fields %s", known)
	}
	if r.decoder.PeekKind() != jsontext.KindBeginObject {
		return r.Refuse("must be one JSON object with the fields %s", known)
	}
	if err := r.object(known, func(name string) error { return member(r, name) }); err != nil {
		return err
	}
	if extra := bytes.TrimLeft(data[r.decoder.InputOffset():], space); len(extra) > 0 {
		return r.Refuse("has extra data after the JSON object, at byte %d", len(data)-len(extra))
	}
	return nil
}

const space = " \t\r\n"

var readers = sync.Pool{New: func() any { return new(Reader) }}

// checkedByReader leaves two checks to the [Reader], so that they refuse only one call of a batch.
var checkedByReader = json.JoinOptions(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))

// object reads an object, and calls member to read the value of each field.
func (r *Reader) object(known Fields, member func(name string) error) error {
	if r.decoder.PeekKind() != jsontext.KindBeginObject {
		return r.wrongType("an object with the fields " + known.String())
	}
	if err := r.skipToken(); err != nil {
		return err
	}
	var seen uint64 // bit i stands for name i
	for r.hasMore() {
		i, err := r.name(known)
		if err != nil {
			return err
		}
		r.field = known.Names[i]
		if seen&(1<<i) != 0 {
			return r.Refuse("is given twice")
		}
		seen |= 1 << i
		if err := member(r.field); err != nil {
			return err
		}
		r.field = "body"
	}
	if err := r.skipToken(); err != nil {
		return err
	}
	for i, name := range known.Names[:known.Required] {
		if seen&(1<<i) == 0 {
			return &FieldError{name, "is missing; required: " + strings.Join(known.Names[:known.Required], ", ")}
		}
	}
	return nil
}

// name reads the name of a member, and returns its index among the known names.
func (r *Reader) name(known Fields) (int, error) {
	text, err := r.text()
	if err != nil {
		return 0, err
	}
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
