package plain

import (
	"regexp"
	"runtime"
	"strings"
)

var literalWord = regexp.MustCompile(`^[\w./:,-][\w./:=,-]*$`)

// Word returns text as one word of a command for the user's shell. It adds quotes only if necessary.
func Word(text string) string {
	if literalWord.MatchString(text) {
		return text
	}
	if runtime.GOOS == "windows" { // cmd.exe knows only double quotes, which a path cannot contain
		return `"` + text + `"`
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// Operand is like [Word] for the last argument of a command, which must not be taken for a flag.
func Operand(text string) string {
	if strings.HasPrefix(text, "-") {
		return "-- " + Word(text)
	}
	return Word(text)
}
