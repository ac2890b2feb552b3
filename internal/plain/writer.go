// Package plain keeps text from files and servers from controlling a terminal or forging a line of
// output. It has two rules:
//
//   - A [Writer] escapes every control character except newline and tab. The command line writes
//     all of its own output through a Writer.
//   - Only the program's format strings may contain a newline or a tab. [Fprintf], [Sprintf] and
//     [Errorf] escape both characters in their arguments.
//
// [Word] and [Operand] quote such text in a command that the user may paste into a shell.
package plain

import (
	"fmt"
	"io"
	"sync"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Writer replaces control characters with \u sequences. JSON that passes through it keeps its
// meaning, because these characters can occur only in its strings. A Writer is safe for concurrent
// use, and makes one write to its destination for each call.
type Writer struct {
	to io.Writer

	mu      sync.Mutex // guards partial, and keeps the writes in order
	partial []byte     // the start of a character that the next write may complete
}

// NewWriter returns a Writer that writes to w.
func NewWriter(w io.Writer) *Writer { return &Writer{to: w} }

func (w *Writer) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	text := append(w.partial, b...)
	escaped := make([]byte, 0, len(text))
	for utf8.FullRune(text) {
		r, size := utf8.DecodeRune(text)
		escaped, text = appendEscaped(escaped, r), text[size:]
	}
	w.partial = append([]byte(nil), text...)
	if _, err := w.to.Write(escaped); err != nil {
		return 0, err
	}
	return len(b), nil
}

// appendEscaped appends r, or its escape sequence if r is a control character (C0, DEL or C1), an
// invisible formatting character such as a bidirectional override, or a line or paragraph
// separator. A byte that is not valid UTF-8 has been decoded as U+FFFD, and is appended as such.
func appendEscaped(to []byte, r rune) []byte {
	isPlainASCII := r >= ' ' && r <= '~' || r == '\n' || r == '\t'
	if isPlainASCII || !unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp) {
		return utf8.AppendRune(to, r)
	}
	for _, unit := range utf16.AppendRune(nil, r) {
		to = fmt.Appendf(to, `\u%04x`, unit)
	}
	return to
}
