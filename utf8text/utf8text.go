package utf8text

import (
	"bytes"
	"errors"
	"strings"
)

// ErrUTF16 says what to do about text in that encoding.
var ErrUTF16 = errors.New("is encoded in UTF-16, as PowerShell's > writes it; it must be UTF-8, which Set-Content -Encoding utf8 writes")

// byteOrderMark is what some programs write before UTF-8.
var byteOrderMark = []byte("\ufeff")

// Plain returns the text without the byte-order mark that may stand before it. The only
// error is [ErrUTF16].
func Plain(text []byte) ([]byte, error) {
	if isUTF16(text) {
		return nil, ErrUTF16
	}
	return bytes.TrimPrefix(text, byteOrderMark), nil
}

// Value returns the single value in a file or an environment variable, such as a key, without a
// byte-order mark and without the white space and line endings around it. The only error is
// [ErrUTF16].
func Value(text string) (string, error) {
	plain, err := Plain([]byte(text))
	return string(bytes.TrimSpace(plain)), err
}

// isUTF16 looks for the byte-order mark, or for an ASCII character with a zero byte: all
// that is read here begins with such a character, and contains no zeros.
func isUTF16(text []byte) bool {
	if len(text) < 2 {
		return false
	}
	a, b := text[0], text[1]
	return a == 0xff && b == 0xfe || a == 0xfe && b == 0xff || (a == 0) != (b == 0)
}

// IsName reports whether text can name a node or a key: 1 to 64 of A-Z a-z 0-9 . _ -,
// which stand in a list, in a header and in a log line without quotes.
func IsName(text string) bool {
	const in = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-"
	return text != "" && len(text) <= 64 && strings.Trim(text, in) == ""
}

// Clip shortens text of a user for a message.
func Clip(text string) string {
	const maxBytes = 64
	if len(text) <= maxBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxBytes], "") + "…" // the cut may go through a character
}
