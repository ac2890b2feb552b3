package utf8text_test

import (
	"errors"
	"strings"
	"testing"

	"leasehold/internal/utf8text"
)

// Plain removes a leading UTF-8 byte-order mark. It returns ErrUTF16 for UTF-16 text, with or
// without a byte-order mark.
func TestPlain(t *testing.T) {
	for text, want := range map[string]string{
		"": "", "{": "{", "{}": "{}", "é": "é",
		"\xef\xbb\xbf{}": "{}", "\xef\xbb\xbf": "", "{}\xef\xbb\xbf": "{}\xef\xbb\xbf",
	} {
		if got, err := utf8text.Plain([]byte(text)); string(got) != want || err != nil {
			t.Errorf("Plain(%q): got %q, %v, want %q", text, got, err, want)
		}
	}
	for _, text := range []string{"\xff\xfe{\x00}\x00", "\xfe\xff\x00{\x00}", "{\x00}\x00", "\x00{\x00}"} {
		if got, err := utf8text.Plain([]byte(text)); !errors.Is(err, utf8text.ErrUTF16) {
			t.Errorf("Plain(%q): got %q, %v, want ErrUTF16", text, got, err)
		}
	}
}

// A name has 1 to 64 characters, none of which needs quoting.
func TestIsName(t *testing.T) {
	for text, want := range map[string]bool{
		"n1": true, "a.b_c-D9": true, strings.Repeat("n", 64): true,
		"": false, strings.Repeat("n", 65): false, "n 1": false, "n,1": false, "é": false, "n1\n": false,
	} {
		if got := utf8text.IsName(text); got != want {
			t.Errorf("IsName(%q) = %v, want %v", text, got, want)
		}
	}
}

// Clip truncates long text at a character boundary.
func TestClip(t *testing.T) {
	full := strings.Repeat("é", 32)
	for text, want := range map[string]string{"": "", full: full, full + "é": full + "…", "a" + full: "a" + full[:62] + "…"} {
		if got := utf8text.Clip(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
