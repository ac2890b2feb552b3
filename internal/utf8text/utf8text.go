package utf8text

import (
	"bytes"
	"errors"
	"strings"
)

// ErrUTF16 reports that text is encoded in UTF-16. The caller puts the subject of the sentence,
// such as "the key", before the message.
var ErrUTF16 = errors.New("is encoded in UTF-16 but must be UTF-8; in PowerShell, use Set-Content -Encoding utf8 instead of >")

// byteOrderMark is the prefix that some programs write at the start of UTF-8 text.
var byteOrderMark = []byte("\ufeff")

// Plain returns the text without its leading byte-order mark, if it has one. The only error is
// [ErrUTF16].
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

// isUTF16 looks for a UTF-16 byte-order mark, or for an ASCII character paired with a zero byte.
// Every valid input begins with an ASCII character and contains no zero bytes.
func isUTF16(text []byte) bool {
	if len(text) < 2 {
		return false
	}
	a, b := text[0], text[1]
	return a == 0xff && b == 0xfe || a == 0xfe && b == 0xff || (a == 0) != (b == 0)
}

// IsName reports whether text is a valid node ID or API key name: 1 to 64 characters from A-Z a-z
// 0-9 . _ -. Such a name needs no quoting in a list, an HTTP header or a log line.
func IsName(text string) bool {
	const in = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-"
	return text != "" && len(text) <= 64 && strings.Trim(text, in) == ""
}

// Clip shortens user input so that it can be quoted in a message.
func Clip(text string) string {
	const maxBytes = 64
	if len(text) <= maxBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxBytes], "") + "…" // the cut may split a character
}
