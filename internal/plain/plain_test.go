package plain

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

func TestWriter_EscapesHoweverTheTextIsSplit(t *testing.T) {
	const text = "a\x1b[2J\r\x7f\u009b\u202e\u2028\U000e0041 \x9b\xe2\x80 é日😀\t\\\n"
	const want = `a\u001b[2J\u000d\u007f\u009b\u202e\u2028\udb40\udc41 ` + "\ufffd\ufffd\ufffd é日😀\t\\\n"
	for i := range len(text) {
		var out bytes.Buffer
		w := NewWriter(&out)
		for _, part := range []string{text[:i], text[i:]} {
			if n, err := w.Write([]byte(part)); n != len(part) || err != nil {
				t.Fatalf("wrote %d of %d bytes: %v", n, len(part), err)
			}
		}
		if out.String() != want {
			t.Errorf("split at %d: got %q, want %q", i, out.String(), want)
		}
	}
}

func TestWriter_KeepsTheMeaningOfJSON(t *testing.T) {
	var all strings.Builder
	for r := range rune(utf8.MaxRune + 1) {
		all.WriteString(`\` + string(r))
	}
	var out bytes.Buffer
	if err := json.NewEncoder(NewWriter(&out)).Encode(all.String()); err != nil {
		t.Fatal(err)
	}
	var decoded string
	if err := json.Unmarshal(out.Bytes(), &decoded); err != nil || decoded != all.String() {
		t.Errorf("the decoded text differs; error %v", err)
	}
}

// Newlines in the format string are kept, but newlines in the arguments are escaped, because arguments
// may contain text from other sources.
func TestSprintf_EscapesNewlinesInArguments(t *testing.T) {
	foreign := errors.New("a\nb")
	joined := errors.Join(foreign, errors.New("c"))
	for _, tt := range []struct {
		got  Lines
		want string
	}{
		{Sprintf("%s\t%v\n", "a\nb\t", []string{"\r"}), `a\nb\t` + "\t" + `[\u000d]` + "\n"},
		{Sprintf("%-*s|%5.1f|%q|%v|%03d", 3, "a", 1.25, "\n", time.Second, uint64(7)), `a  |  1.2|"\n"|1s|007`},
		{Sprintf("%s", Sprintf("%s\n", "\n")), `\n` + "\n"},
		{Sprintf("%v", foreign), `a\nb`},
		{Sprintf("%v", fmt.Errorf("%s: %w", "x\ny", joined)), `x\ny: a\nb` + "\nc"},
		{Sprintf("%v", fmt.Errorf("%w, %w", foreign, foreign)), `a\nb, a\nb`},
		{Sprintf("%v", fmt.Errorf("x: %w", Errorf("%v\nadvice", foreign))), `x: a\nb` + "\nadvice"},
	} {
		if string(tt.got) != tt.want {
			t.Errorf("got %q, want %q", tt.got, tt.want)
		}
	}
}
