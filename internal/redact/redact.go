// Package redact removes API keys from messages. A message often quotes the user's input, and a user
// may put a key where an address or the name of a file belongs.
package redact

import (
	"io"
	"regexp"
)

// Mark stands in the place of a secret.
const Mark = "[redacted]"

var (
	// secret matches the random part of a key, which package keys appends to the key's name. A later
	// Go may make that part longer.
	secret = regexp.MustCompile(`\.[A-Z2-7]{26,}\b`)
	// beyondAddress matches the user and the query of a URL, which may contain any password.
	beyondAddress = regexp.MustCompile(`(?s)^.*@|[?#].*`)
)

// Keys returns the text without the random parts of any API keys.
func Keys(text string) string { return secret.ReplaceAllString(text, "."+Mark) }

// Address returns what a message may show of a server's address, which may be invalid.
func Address(address string) string { return Keys(beyondAddress.ReplaceAllString(address, Mark)) }

// Writer applies [Keys] to each write.
type Writer struct{ To io.Writer }

func (w Writer) Write(message []byte) (int, error) {
	if _, err := io.WriteString(w.To, Keys(string(message))); err != nil {
		return 0, err
	}
	return len(message), nil
}
