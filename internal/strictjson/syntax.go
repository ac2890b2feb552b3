package strictjson

import (
	"encoding/json/jsontext"
	"errors"
	"strings"
)

// syntax turns an error of the decoder into a *[FieldError]. It returns nil if err is nil.
func (r *Reader) syntax(err error) error {
	e, ok := errors.AsType[*jsontext.SyntacticError](err)
	if !ok {
		return err
	}
	return r.Refuse("is not valid JSON at byte %d: %s", e.ByteOffset, r.explain(e.Err.Error()))
}

// explain replaces the decoder's messages for common mistakes, which assume that the reader knows the
// grammar of JSON. Package jsontext has no error values for these mistakes.
func (r *Reader) explain(message string) string {
	has := func(part string) bool { return strings.Contains(message, part) }
	startsNoValue := has("at start of value") || has("missing value") || has("in literal") || has("in number")
	switch {
	case has("unexpected EOF"):
		return "the text is cut off, or a closing quote, bracket or brace is missing"
	case has("expecting ',' or '}'"):
		return "a comma or a closing brace is missing"
	case has("expecting ',' or ']'"):
		return "a comma or a closing bracket is missing"
	case has("expecting ':'"):
		return "a colon is missing"
	case has("non-control character"):
		return "a control character in a string must be escaped"
	case has("escape sequence"):
		return `invalid escape sequence; double a backslash that is part of the text, and put four hexadecimal digits after \u`
	case has("at start of string"), has("name must be a string"), startsNoValue && r.expectsName():
		return "expected a field name in double quotes"
	case startsNoValue:
		return "expected a value"
	}
	return message
}

// expectsName reports whether the next token is the name of a field or the end of an object.
func (r *Reader) expectsName() bool {
	kind, tokens := r.decoder.StackIndex(r.decoder.StackDepth())
	return kind == jsontext.KindBeginObject && tokens%2 == 0
}
