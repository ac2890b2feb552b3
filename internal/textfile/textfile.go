// Package textfile decodes the text files that users give to a node or a command. Some editors begin
// UTF-8 with a byte-order mark, and the > of Windows PowerShell writes UTF-16 with such a mark.
//
// The Go client must not import this package, because it may depend only on the standard library.
package textfile

import (
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode returns the contents of a file in UTF-8, without a leading byte-order mark. Contents without
// that mark are returned unchanged, even if they are not valid UTF-8.
func Decode(contents []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), contents) // invalid UTF-16 becomes U+FFFD
	return text
}

// NewReader returns a reader that applies [Decode] to a stream.
func NewReader(file io.Reader) io.Reader {
	return transform.NewReader(file, unicode.BOMOverride(transform.Nop))
}
