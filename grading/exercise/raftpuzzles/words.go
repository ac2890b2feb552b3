package raftpuzzles

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
)

// part is one of the commands on a line.
type part struct {
	operator string // what separates it from the previous part, such as "&&"
	words    []string
	// hasVariable reports whether a shell would replace something in the words.
	hasVariable bool
}

// splitLine splits a line into commands and words as a POSIX shell does. It understands quotes, backslashes,
// comments and the operators between commands, ignores where the output goes, and refuses all other syntax.
func splitLine(line string) ([]part, error) {
	parts := []part{{}}
	var word strings.Builder
	var quote rune // the quote that is open, or 0
	var inWord, escaped, redirected bool
	endWord := func() {
		if last := &parts[len(parts)-1]; inWord && !redirected {
			last.words = append(last.words, word.String())
		}
		word.Reset()
		inWord, redirected = false, redirected && !inWord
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
		case r == '`', r == '(' && strings.HasSuffix(word.String(), "$"):
			return nil, errors.New("no shell runs this file, so write the value instead of a command that prints it")
		case r == '$':
			word.WriteRune(r)
			inWord, parts[len(parts)-1].hasVariable = true, true
		case quote == '"':
			word.WriteRune(r)
		case unicode.IsSpace(r):
			endWord()
		case r == '#' && !inWord:
			return parts, nil
		case strings.ContainsRune("<()", r):
			return nil, errors.New("no shell runs this file, so it cannot use < or parentheses")
		case r == '>':
			inWord = inWord && word.String() != "1" && word.String() != "2" // a file descriptor
			endWord()
			redirected = true
		case r == '&' && redirected && !inWord: // as in 2>&1
		case strings.ContainsRune(";&|", r):
			if endWord(); len(parts[len(parts)-1].words) > 0 {
				parts = append(parts, part{})
			}
			parts[len(parts)-1].operator += string(r)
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
	return parts, nil
}
