package raftpuzzles

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
)

// splitWords splits a line into words as a POSIX shell does. It understands quotes, backslashes and
// comments, ignores a final &, and refuses all other syntax of a shell.
func splitWords(line string) (words []string, err error) {
	var word strings.Builder
	var quote rune // the quote that is open, or 0
	var inWord, escaped, ended bool
	endWord := func() {
		if inWord {
			words = append(words, word.String())
		}
		word.Reset()
		inWord = false
	}
	for _, r := range line {
		switch {
		case escaped:
			word.WriteRune(r)
			escaped = false
		case quote != 0 && r == quote:
			quote = 0
		case quote == '\'':
			word.WriteRune(r)
		case r == '\\':
			escaped, inWord = true, true
		case r == '$' || r == '`':
			return nil, fmt.Errorf("no shell runs this file, so write the value instead of %q", r)
		case quote == '"':
			word.WriteRune(r)
		case unicode.IsSpace(r):
			endWord()
		case r == '#' && !inWord:
			return words, nil
		case ended || strings.ContainsRune(";|<>()", r):
			return nil, errors.New("no shell runs this file, so a line must be one command without pipes or redirections")
		case r == '&':
			ended = true
		case r == '\'' || r == '"':
			quote, inWord = r, true
		case strings.ContainsRune("‘’“”–—", r):
			return nil, fmt.Errorf("your editor has replaced a plain quote or dash with %q; change it back", r)
		default:
			word.WriteRune(r)
			inWord = true
		}
	}
	if quote != 0 {
		return nil, fmt.Errorf("the quote %c is not closed", quote)
	}
	endWord()
	return words, nil
}
