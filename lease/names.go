package lease

import (
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Maximum lengths of the strings that clients send.
const (
	MaxNameLen      = 255  // bytes
	MaxHolderLen    = 255  // bytes
	MaxRequestIDLen = 128  // bytes
	MaxValueLen     = 4096 // bytes
	MaxReasonLen    = 255  // bytes
)

// CheckName returns a *[FieldError] unless name is a valid name for a lease or register.
//
// A name is 1 to [MaxNameLen] bytes long and consists of segments separated by single slashes. A
// segment contains only A-Z a-z 0-9 . _ : @ = + - and must not be empty, "." or "..". These
// characters need no escaping in a URL path, so every name has exactly one spelling.
func CheckName(name string) error {
	invalid := func(format string, args ...any) error {
		return &FieldError{"name", fmt.Sprintf(format, args...) +
			fmt.Sprintf("; a name is 1 to %d bytes of A-Z a-z 0-9 . _ : @ = + - in segments joined by single slashes, none of them empty, \".\" or \"..\"", MaxNameLen)}
	}
	if name == "" {
		return invalid("is empty")
	}
	if len(name) > MaxNameLen {
		return invalid("is %d bytes long", len(name))
	}
	if base, slot := SplitSlot(name); slot != 0 && CheckName(base) == nil {
		return &FieldError{"name", fmt.Sprintf("contains '~', which only the name of a slot may contain; to get a slot, acquire %s with slots", base)}
	}
	for _, r := range name {
		if r != '/' && !isNameRune(r) {
			return invalid("contains %q", r)
		}
	}
	for segment := range strings.SplitSeq(name, "/") {
		if segment == "" || segment == "." || segment == ".." {
			return invalid("has the segment %q", segment)
		}
	}
	return nil
}

// CheckPrefix returns a *[FieldError] unless the name of a lease or slot can start with prefix. For
// example, "jobs/" is a valid prefix although it is not a valid name.
func CheckPrefix(prefix string) error {
	err := CheckNameOrSlot(prefix)
	if err == nil || CheckName(prefix+"x") == nil || CheckNameOrSlot(prefix+"1") == nil {
		return nil
	}
	return err
}

func isNameRune(r rune) bool {
	return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' ||
		strings.ContainsRune("._:@=+-", r)
}

// CheckHolder returns a *[FieldError] unless holder is 1 to [MaxHolderLen] bytes of printable
// UTF-8.
func CheckHolder(holder string) error { return checkPrintable("holder", holder, MaxHolderLen) }

// CheckRequestID returns a *[FieldError] unless id is 1 to [MaxRequestIDLen] printable ASCII
// characters. Spaces are allowed, but slashes are not.
func CheckRequestID(id string) error {
	invalid := func(format string, args ...any) error {
		return &FieldError{"request_id", fmt.Sprintf(format, args...) + fmt.Sprintf("; a request ID is 1 to %d printable ASCII characters without \"/\"", MaxRequestIDLen)}
	}
	switch {
	case id == "":
		return invalid("is empty")
	case len(id) > MaxRequestIDLen:
		return invalid("is %d bytes long", len(id))
	}
	for _, r := range id {
		if r < ' ' || r > '~' || r == '/' {
			return invalid("contains %q", r)
		}
	}
	return nil
}

// CheckValue returns a *[FieldError] unless value is at most [MaxValueLen] bytes of UTF-8.
func CheckValue(value string) error {
	invalid := func(format string, args ...any) error {
		return &FieldError{"value", fmt.Sprintf(format, args...) + fmt.Sprintf("; a value is at most %d bytes of UTF-8", MaxValueLen)}
	}
	switch {
	case len(value) > MaxValueLen:
		return invalid("is %d bytes long", len(value))
	case !utf8.ValidString(value):
		return invalid("is not valid UTF-8")
	}
	return nil
}

// CheckReason returns a *[FieldError] unless reason is 1 to [MaxReasonLen] bytes of printable
// UTF-8.
func CheckReason(reason string) error { return checkPrintable("reason", reason, MaxReasonLen) }

func checkPrintable(field, text string, limit int) error {
	invalid := func(format string, args ...any) error {
		return &FieldError{field, fmt.Sprintf(format, args...) + fmt.Sprintf("; a %s is 1 to %d bytes of printable UTF-8", field, limit)}
	}
	switch {
	case text == "":
		return invalid("is empty")
	case len(text) > limit:
		return invalid("is %d bytes long", len(text))
	case !utf8.ValidString(text):
		return invalid("is not valid UTF-8")
	}
	for _, r := range text {
		if !unicode.IsPrint(r) {
			return invalid("contains %q", r)
		}
	}
	return nil
}

func checkDuration(field string, d, limit time.Duration) error {
	if d < 0 || d > limit || d%time.Millisecond != 0 {
		return &FieldError{field, fmt.Sprintf("is %v; it must be a whole number of milliseconds from 0 to %d", d, limit.Milliseconds())}
	}
	return nil
}
