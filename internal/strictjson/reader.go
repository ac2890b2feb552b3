package strictjson

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"unicode/utf8"
)

// Reader reads the value of one field. An unexpected nested value is rejected at its first byte.
type Reader struct {
	input   bytes.Buffer
	decoder jsontext.Decoder // reads input
	field   string           // the member being read, "body" between members
}

// Refuse returns a *[FieldError] about the member being read.
func (r *Reader) Refuse(format string, args ...any) error {
	return &FieldError{r.field, fmt.Sprintf(format, args...)}
}

// String reads a string.
func (r *Reader) String() (string, error) {
	text, err := r.text()
	return string(text), err
}

// text reads a string. The result is valid until the next read.
func (r *Reader) text() ([]byte, error) {
	quoted, err := r.value(jsontext.KindString, "a string")
	if err != nil {
		return nil, err
	}
	if !utf8.Valid(quoted) {
		return nil, r.Refuse("is not valid UTF-8")
	}
	if bytes.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1], nil
	}
	text, err := jsontext.AppendUnquote(nil, quoted)
	if err != nil { // replacing it would make two different holders equal
		return nil, r.Refuse("has an unpaired UTF-16 surrogate")
	}
	return text, nil
}

// Bool reads true or false.
func (r *Reader) Bool() (bool, error) {
	if r.decoder.PeekKind() == jsontext.KindTrue {
		return true, r.skipToken()
	}
	_, err := r.value(jsontext.KindFalse, "true or false")
	return false, err
}

// Strings reads a list of strings, which may be empty.
func (r *Reader) Strings() ([]string, error) {
	all := []string{}
	err := r.list("a list of strings", func(int) error {
		if r.decoder.PeekKind() != jsontext.KindString {
			return r.Refuse("must be a list of strings")
		}
		text, err := r.String()
		all = append(all, text)
		return err
	})
	return all, err
}

// Objects reads a list of objects whose length is between 1 and most. For each object it calls
// next, which returns the function that reads the object's fields. Errors name a field like this:
// "renewals[3].token".
func (r *Reader) Objects(most int, known Fields, next func() func(name string) error) error {
	return r.objectList(most, func(i int) error {
		list := r.field
		r.field = "" // the item itself, which inItem names
		if err := r.object(known, next()); err != nil {
			return inItem(fmt.Sprintf("%s[%d]", list, i), err)
		}
		r.field = list
		return nil
	})
}

// Texts reads a list of objects whose length is between 1 and most, without decoding the objects.
// It passes the raw text of each object to item, which can call [ReadObject]. An object with an
// invalid field therefore does not invalidate the others.
func (r *Reader) Texts(most int, item func(text []byte)) error {
	return r.objectList(most, func(i int) error {
		if r.decoder.PeekKind() != jsontext.KindBeginObject {
			r.field = fmt.Sprintf("%s[%d]", r.field, i)
		}
		text, err := r.Text()
		if err == nil {
			item(text)
		}
		return err
	})
}

// Text returns the raw text of an object, and checks only its syntax. The result is valid until the
// next read.
func (r *Reader) Text() ([]byte, error) { return r.value(jsontext.KindBeginObject, "an object") }

// inItem adds to an error about a field which item of a list the field belongs to.
func inItem(item string, err error) error {
	e, ok := err.(*FieldError)
	switch {
	case !ok || e.Field == "body":
		return err
	case e.Field == "":
		return &FieldError{item, e.Detail}
	}
	return &FieldError{item + "." + e.Field, e.Detail}
}

// objectList is like list, but requires a length between 1 and most.
func (r *Reader) objectList(most int, item func(i int) error) error {
	count := 0
	err := r.list(fmt.Sprintf("a list of 1 to %d objects", most), func(i int) error {
		if i == most {
			return r.Refuse("has more than %d objects", most)
		}
		count++
		return item(i)
	})
	if err == nil && count == 0 {
		return r.Refuse("is empty; it must have 1 to %d objects", most)
	}
	return err
}

// list calls item with r before each item of a list.
func (r *Reader) list(want string, item func(i int) error) error {
	if r.decoder.PeekKind() != jsontext.KindBeginArray {
		return r.wrongType(want)
	}
	err := r.skipToken()
	for i := 0; err == nil && r.hasMore(); i++ {
		err = item(i)
	}
	if err != nil {
		return err
	}
	return r.skipToken()
}

// hasMore reports whether the current object or list has another element. It reports false at a
// syntax error, which the next read then returns.
func (r *Reader) hasMore() bool {
	kind := r.decoder.PeekKind()
	return kind != jsontext.KindEndObject && kind != jsontext.KindEndArray && kind != jsontext.KindInvalid
}

func (r *Reader) skipToken() error {
	_, err := r.decoder.ReadToken()
	return r.syntax(err)
}

// value reads the raw text of a value of the given kind, which want describes.
func (r *Reader) value(kind jsontext.Kind, want string) ([]byte, error) {
	if r.decoder.PeekKind() != kind {
		return nil, r.wrongType(want)
	}
	text, err := r.decoder.ReadValue()
	return text, r.syntax(err)
}

var kindNames = map[jsontext.Kind]string{
	jsontext.KindString:      "a string",
	jsontext.KindBeginObject: "an object",
	jsontext.KindBeginArray:  "an array",
	jsontext.KindNumber:      "a number",
	jsontext.KindTrue:        "a boolean",
	jsontext.KindFalse:       "a boolean",
	jsontext.KindNull:        "null; omit a field that has no value",
}

// wrongType names the type of the next value, where another type was expected.
func (r *Reader) wrongType(want string) error {
	token, err := r.decoder.ReadToken()
	if err != nil {
		return r.syntax(err)
	}
	return r.Refuse("must be %s, not %s", want, kindNames[token.Kind()])
}
