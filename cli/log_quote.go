package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
)

// quotingLogger escapes backslashes in the values of all fields. hclog escapes quotes but not
// backslashes, so a user's text could otherwise swallow the fields after it, or forge new ones.
type quotingLogger struct{ hclog.Logger }

func (l quotingLogger) Log(level hclog.Level, message string, args ...any) {
	if level >= l.GetLevel() {
		l.Logger.Log(level, message, quoteValues(args)...)
	}
}

func (l quotingLogger) Trace(message string, args ...any) { l.Log(hclog.Trace, message, args...) }
func (l quotingLogger) Debug(message string, args ...any) { l.Log(hclog.Debug, message, args...) }
func (l quotingLogger) Info(message string, args ...any)  { l.Log(hclog.Info, message, args...) }
func (l quotingLogger) Warn(message string, args ...any)  { l.Log(hclog.Warn, message, args...) }
func (l quotingLogger) Error(message string, args ...any) { l.Log(hclog.Error, message, args...) }

func (l quotingLogger) With(args ...any) hclog.Logger {
	return quotingLogger{l.Logger.With(quoteValues(args)...)}
}

func (l quotingLogger) Named(name string) hclog.Logger { return quotingLogger{l.Logger.Named(name)} }

func (l quotingLogger) ResetNamed(name string) hclog.Logger {
	return quotingLogger{l.Logger.ResetNamed(name)}
}

// quoteValues returns a copy of the keys and values in which each value with a backslash is marked
// to be written as a Go string literal.
func quoteValues(args []any) []any {
	args = slices.Clone(args)
	for i := 1; i < len(args); i += 2 {
		text := fmt.Sprint(args[i])
		if format, ok := args[i].(hclog.Format); ok {
			text = fmt.Sprintf(fmt.Sprint(format[0]), format[1:]...)
		}
		if strings.Contains(text, `\`) {
			args[i] = hclog.Quote(text)
		}
	}
	return args
}
