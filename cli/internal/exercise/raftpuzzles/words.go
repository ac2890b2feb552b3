package raftpuzzles

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
)

// splitWords splits a line into words as a POSIX shell does, and reports whether the line ends with &.
// It understands quotes, backslashes and comments, and refuses all other syntax of a shell.
func splitWords(line string) (words []string, background bool, err error) {
	var word strings.Builder
	var quote rune // the quote that is open, or 0
	inWord, escaped := false, false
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
			return nil, false, fmt.Errorf("no shell runs this file, so write the value instead of %q", r)
		case quote == '"':
			word.WriteRune(r)
		case unicode.IsSpace(r):
			endWord()
		case r == '#' && !inWord:
			return words, background, nil
		case background || strings.ContainsRune(";|<>()", r):
			return nil, false, errors.New("no shell runs this file, so a line must be one command without pipes or redirections")
		case r == '&':
			background = true
		case r == '\'' || r == '"':
			quote, inWord = r, true
		case strings.ContainsRune("‘’“”–—", r):
			return nil, false, fmt.Errorf("your editor has replaced a plain quote or dash with %q; change it back", r)
		default:
			word.WriteRune(r)
			inWord = true
		}
	}
	if quote != 0 {
		return nil, false, fmt.Errorf("the quote %c is not closed", quote)
	}
	endWord()
	return words, background, nil
}
