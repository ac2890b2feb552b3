package lease

import (
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Bounds of what clients may send.
const (
	MaxNameLen      = 255  // bytes
	MaxHolderLen    = 255  // bytes
	MaxRequestIDLen = 128  // bytes
	MaxValueLen     = 4096 // bytes
	MaxReasonLen    = 255  // bytes
)

// CheckName accepts 1 to [MaxNameLen] bytes of A-Z a-z 0-9 . _ : @ = + - in
// segments joined by single slashes, none of them empty, "." or "..". The
// alphabet is what survives in a URL path without escapes, so one lease has one
// spelling. The error is a *[FieldError].
func CheckName(name string) error {
	bad := func(format string, args ...any) error {
		return &FieldError{"name", fmt.Sprintf(format, args...) +
			fmt.Sprintf("; a name is 1 to %d bytes of A-Z a-z 0-9 . _ : @ = + - in segments joined by single slashes, none of them empty, \".\" or \"..\"", MaxNameLen)}
	}
	if name == "" {
		return bad("is empty")
	}
	if len(name) > MaxNameLen {
		return bad("is %d bytes long", len(name))
	}
	for _, r := range name {
		if r != '/' && !nameRune(r) {
			return bad("contains %q", r)
		}
	}
	for segment := range strings.SplitSeq(name, "/") {
		if segment == "" || segment == "." || segment == ".." {
			return bad("has the segment %q", segment)
		}
	}
	return nil
}

// CheckPrefix accepts what a name can begin with: "jobs/" is no name, but begins some. The
// error is a *[FieldError].
func CheckPrefix(prefix string) error {
	err := CheckName(prefix)
	if err == nil || CheckName(prefix+"x") == nil {
		return nil
	}
	return err
}

func nameRune(r rune) bool {
	return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' ||
		strings.ContainsRune("._:@=+-", r)
}

// CheckHolder accepts 1 to [MaxHolderLen] bytes of printable UTF-8. The error
// is a *[FieldError].
func CheckHolder(holder string) error { return checkPrintable("holder", holder, MaxHolderLen) }

// CheckRequestID accepts 1 to [MaxRequestIDLen] printable ASCII characters, the
// space among them, other than the slash. The error is a *[FieldError].
func CheckRequestID(id string) error {
	bad := func(format string, args ...any) error {
		return &FieldError{"request_id", fmt.Sprintf(format, args...) + fmt.Sprintf("; a request ID is 1 to %d printable ASCII characters without \"/\"", MaxRequestIDLen)}
	}
	switch {
	case id == "":
		return bad("is empty")
	case len(id) > MaxRequestIDLen:
		return bad("is %d bytes long", len(id))
	}
	for _, r := range id {
		if r < ' ' || r > '~' || r == '/' {
			return bad("contains %q", r)
		}
	}
	return nil
}

// CheckValue accepts up to [MaxValueLen] bytes of UTF-8. The error is a
// *[FieldError].
func CheckValue(value string) error {
	bad := func(format string, args ...any) error {
		return &FieldError{"value", fmt.Sprintf(format, args...) + fmt.Sprintf("; a value is at most %d bytes of UTF-8", MaxValueLen)}
	}
	switch {
	case len(value) > MaxValueLen:
		return bad("is %d bytes long", len(value))
	case !utf8.ValidString(value):
		return bad("is not valid UTF-8")
	}
	return nil
}

// CheckReason accepts 1 to [MaxReasonLen] bytes of printable UTF-8. The error is
// a *[FieldError].
func CheckReason(reason string) error { return checkPrintable("reason", reason, MaxReasonLen) }

func checkPrintable(field, text string, longest int) error {
	bad := func(format string, args ...any) error {
		return &FieldError{field, fmt.Sprintf(format, args...) + fmt.Sprintf("; a %s is 1 to %d bytes of printable UTF-8", field, longest)}
	}
	switch {
	case text == "":
		return bad("is empty")
	case len(text) > longest:
		return bad("is %d bytes long", len(text))
	case !utf8.ValidString(text):
		return bad("is not valid UTF-8")
	}
	for _, r := range text {
		if !unicode.IsPrint(r) {
			return bad("contains %q", r)
		}
	}
	return nil
}

func checkDuration(field string, d, longest time.Duration) error {
	if d < 0 || d > longest || d%time.Millisecond != 0 {
		return &FieldError{field, fmt.Sprintf("is %v; it must be a whole number of milliseconds from 0 to %d", d, longest.Milliseconds())}
	}
	return nil
}
