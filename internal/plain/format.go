package plain

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// Lines is text whose line breaks come from the program. As an argument, it is printed unchanged.
type Lines string

// Line returns text as a single line without control characters.
func Line(text string) string {
	escaped := make([]byte, 0, len(text))
	for _, r := range text {
		switch r {
		case '\n':
			escaped = append(escaped, `\n`...)
		case '\t':
			escaped = append(escaped, `\t`...)
		default:
			escaped = appendEscaped(escaped, r)
		}
	}
	return string(escaped)
}

// Sprintf is like fmt.Sprintf, but applies [Line] to the text of each argument. The only line breaks
// that it keeps are those in [Lines], in errors from [Errorf], and between joined errors.
func Sprintf(format string, args ...any) Lines {
	if false {
		_ = fmt.Sprintf(format, args...) // makes go vet check the callers' format strings
	}
	escaped := slices.Clone(args)
	for i, arg := range args {
		switch arg := arg.(type) {
		case Lines, int: // an int may be the width for %*s
		case error:
			escaped[i] = errorText(arg)
		default:
			escaped[i] = argument{arg}
		}
	}
	return Lines(fmt.Sprintf(format, escaped...))
}

// Fprintf writes the result of [Sprintf] to w.
func Fprintf(w io.Writer, format string, args ...any) (int, error) {
	return io.WriteString(w, string(Sprintf(format, args...)))
}

// Errorf returns an error whose message is the result of [Sprintf], and may have several lines. It
// does not wrap other errors.
func Errorf(format string, args ...any) error { return linesError(Sprintf(format, args...)) }

type linesError Lines

func (e linesError) Error() string { return string(e) }

// argument formats a value as fmt would, and then applies Line.
type argument struct{ value any }

func (a argument) Format(f fmt.State, verb rune) {
	_, _ = io.WriteString(f, Line(fmt.Sprintf(fmt.FormatString(f, verb), a.value)))
}

// errorText returns the message of err, in which it escapes every line break that it cannot trace
// to errors.Join or to Errorf.
func errorText(err error) string {
	text := err.Error()
	var causes []error
	switch err := err.(type) {
	case linesError:
		return text
	case interface{ Unwrap() error }:
		causes = []error{err.Unwrap()}
	case interface{ Unwrap() []error }:
		causes = err.Unwrap()
	}
	var original, escaped []string
	for _, cause := range causes {
		if cause != nil {
			original, escaped = append(original, cause.Error()), append(escaped, errorText(cause))
		}
	}
	if text == strings.Join(original, "\n") {
		return strings.Join(escaped, "\n")
	}
	for i, cause := range original {
		if before, after, found := strings.Cut(text, cause); found && strings.Contains(escaped[i], "\n") {
			return Line(before) + escaped[i] + Line(after)
		}
	}
	return Line(text)
}
