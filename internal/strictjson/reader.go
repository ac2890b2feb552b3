package strictjson

import (
	"bytes"
	"fmt"
	"strconv"
)

// Reader reads the value of one field. It needs no stack: an unexpected nested value is rejected at
// its first byte, so deeply nested input cannot exhaust memory.
type Reader struct {
	data  []byte
	pos   int
	field string // the member being read, "body" between members
}

// Refuse returns a *[FieldError] about the member being read.
func (r *Reader) Refuse(format string, args ...any) error {
	return &FieldError{r.field, fmt.Sprintf(format, args...)}
}

// String reads a string.
func (r *Reader) String() (string, error) {
	if r.peek() != '"' {
		return "", r.wrongType("a string")
	}
	text, err := r.text()
	return string(text), err
}

// Bool reads true or false.
func (r *Reader) Bool() (bool, error) {
	for _, value := range []bool{true, false} {
		if r.takeWord(strconv.FormatBool(value)) {
			return value, nil
		}
	}
	return false, r.wrongType("true or false")
}

// Strings reads a list of strings, which may be empty.
func (r *Reader) Strings() ([]string, error) {
	all := []string{}
	err := r.list("a list of strings", func(int) error {
		if r.peek() != '"' {
			return r.Refuse("must be a list of strings")
		}
		text, err := r.text()
		all = append(all, string(text))
		return err
	})
	return all, err
}

// Object reads a nested object, and calls member to read the value of each field.
func (r *Reader) Object(known Fields, member func(name string) error) error {
	if !r.consume('{') {
		return r.wrongType("an object with the fields " + known.String())
	}
	return r.members(known, member)
}

// Objects reads a list of objects whose length is between 1 and most. For each object it calls
// next, which returns the function that reads the object's fields. Errors name a field like this:
// "renewals[3].token".
func (r *Reader) Objects(most int, known Fields, next func() func(name string) error) error {
	list, count := r.field, 0
	err := r.list(fmt.Sprintf("a list of 1 to %d objects", most), func(i int) error {
		if i == most {
			return r.Refuse("has more than %d objects", most)
		}
		count++
		r.field = "" // the item itself, which inItem names
		if err := r.Object(known, next()); err != nil {
			return inItem(fmt.Sprintf("%s[%d]", list, i), err)
		}
		r.field = list
		return nil
	})
	if err == nil && count == 0 {
		return r.Refuse("is empty; it must have 1 to %d objects", most)
	}
	return err
}

// Texts reads a list of objects whose length is between 1 and most, without decoding the objects.
// It passes the raw text of each object to item, which can call [ReadObject]. One invalid object
// therefore does not invalidate the others.
func (r *Reader) Texts(most int, item func(text []byte)) error {
	count := 0
	err := r.list(fmt.Sprintf("a list of 1 to %d objects", most), func(i int) error {
		if i == most {
			return r.Refuse("has more than %d objects", most)
		}
		count++
		if r.peek() != '{' {
			r.field = fmt.Sprintf("%s[%d]", r.field, i)
			return r.wrongType("an object")
		}
		text, err := r.Text()
		if err == nil {
			item(text)
		}
		return err
	})
	if err == nil && count == 0 {
		return r.Refuse("is empty; it must have 1 to %d objects", most)
	}
	return err
}

// Text returns the raw text of an object. It only matches braces and does not validate the
// contents.
func (r *Reader) Text() ([]byte, error) {
	if r.peek() != '{' {
		return nil, r.wrongType("an object")
	}
	depth, quoted := 0, false
	for i := r.pos; i < len(r.data); i++ {
		switch c := r.data[i]; {
		case quoted && c == '\\':
			i++ // what follows ends no string
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{':
			depth++
		case c == '}':
			if depth--; depth == 0 {
				text := r.data[r.pos : i+1]
				r.pos = i + 1
				return text, nil
			}
		}
	}
	return nil, r.invalid("unterminated object")
}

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

// list calls item with r before each item of a list.
func (r *Reader) list(want string, item func(i int) error) error {
	if !r.consume('[') {
		return r.wrongType(want)
	}
	if r.skipSpace(); r.consume(']') {
		return nil
	}
	for i := 0; ; i++ {
		r.skipSpace()
		if err := item(i); err != nil {
			return err
		}
		r.skipSpace()
		if r.consume(']') {
			return nil
		}
		if !r.consume(',') {
			return r.invalid("a comma or a closing bracket is missing")
		}
	}
}

func (r *Reader) skipSpace() {
	for r.pos < len(r.data) && isSpace(r.data[r.pos]) {
		r.pos++
	}
}

func isSpace(c byte) bool { return c == ' ' || c == '\t' || c == '\r' || c == '\n' }

func isNumberByte(c byte) bool {
	return '0' <= c && c <= '9' || c == '+' || c == '-' || c == '.' || c == 'e' || c == 'E'
}

// peek returns the next byte, 0 at the end.
func (r *Reader) peek() byte {
	if r.pos == len(r.data) {
		return 0
	}
	return r.data[r.pos]
}

func (r *Reader) consume(c byte) bool {
	if r.peek() != c {
		return false
	}
	r.pos++
	return true
}

func (r *Reader) takeWord(word string) bool {
	if !bytes.HasPrefix(r.data[r.pos:], []byte(word)) {
		return false
	}
	r.pos += len(word)
	return true
}

// wrongType names the type of the next value, where another one was expected.
func (r *Reader) wrongType(want string) error {
	got := ""
	switch c := r.peek(); {
	case c == '"':
		got = "a string"
	case c == '{':
		got = "an object"
	case c == '[':
		got = "an array"
	case c == '-' || c >= '0' && c <= '9':
		got = "a number"
	case r.takeWord("true") || r.takeWord("false"):
		got = "a boolean"
	case r.takeWord("null"):
		got = "null; omit a field that has no value"
	default:
		return r.invalid("expected a value")
	}
	return r.Refuse("must be %s, not %s", want, got)
}

// invalid refuses what is not JSON at all.
func (r *Reader) invalid(format string, args ...any) error {
	return r.Refuse("is not valid JSON at byte %d: %s", r.pos, fmt.Sprintf(format, args...))
}
