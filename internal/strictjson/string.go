package strictjson

import (
	"bytes"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// text reads a string from its opening quote to its closing one. The result may
// lie in the data.
func (r *Reader) text() ([]byte, error) {
	r.pos++
	var out []byte // nil until the first escape
	start := r.pos // of the part that is not in out yet
	for r.pos < len(r.data) {
		switch c := r.data[r.pos]; {
		case c == '"':
			rest := r.data[start:r.pos]
			r.pos++
			if out == nil {
				return rest, nil
			}
			return append(out, rest...), nil
		case c == '\\':
			out = append(out, r.data[start:r.pos]...)
			char, err := r.escape()
			if err != nil {
				return nil, err
			}
			out = utf8.AppendRune(out, char)
			start = r.pos
		case c < ' ':
			return nil, r.invalid("a control character in a string must be escaped")
		case c < utf8.RuneSelf:
			r.pos++
		default:
			char, size := utf8.DecodeRune(r.data[r.pos:])
			if char == utf8.RuneError && size == 1 {
				return nil, r.Refuse("is not valid UTF-8 at byte %d", r.pos)
			}
			r.pos += size
		}
	}
	return nil, r.invalid("unterminated string")
}

// escape reads an escape sequence from its backslash on.
func (r *Reader) escape() (rune, error) {
	if r.pos+1 >= len(r.data) {
		return 0, r.invalid("unterminated string")
	}
	c := r.data[r.pos+1]
	if c == 'u' {
		return r.unicodeEscape()
	}
	i := strings.IndexByte(`"\/bfnrt`, c)
	if i < 0 {
		return 0, r.invalid("invalid escape sequence")
	}
	r.pos += 2
	return rune("\"\\/\b\f\n\r\t"[i]), nil
}

// unicodeEscape reads \uXXXX, or two of them that make one character. Half of
// such a pair is no character: to replace it, as encoding/json does, would make
// two different holders one.
func (r *Reader) unicodeEscape() (rune, error) {
	char, ok := r.hex(r.pos)
	if !ok {
		return 0, r.invalid(`\u needs four hexadecimal digits`)
	}
	size := len(`\u0000`)
	if utf16.IsSurrogate(char) {
		low, _ := r.hex(r.pos + size)
		if char = utf16.DecodeRune(char, low); char == utf8.RuneError {
			return 0, r.Refuse(`has an unpaired UTF-16 surrogate at byte %d`, r.pos)
		}
		size *= 2
	}
	r.pos += size
	return char, nil
}

// hex is the value of the \uXXXX at pos.
func (r *Reader) hex(pos int) (rune, bool) {
	end := pos + len(`\u0000`)
	if end > len(r.data) || !bytes.HasPrefix(r.data[pos:], []byte(`\u`)) {
		return 0, false
	}
	n, err := strconv.ParseUint(string(r.data[pos+2:end]), 16, 16)
	return rune(n), err == nil
}
