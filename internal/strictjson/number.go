package strictjson

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"fmt"
	"strconv"
	"strings"

	"leasehold/internal/utf8text"
)

// Uint reads an integer within bounds. It rejects a fraction or an exponent even if the value is
// integral, because that notation suggests that the sender uses floating-point numbers. The
// exception is a duration, whose name ends in "_ms": programs often compute it in floating point.
func (r *Reader) Uint(bounds Bounds) (uint64, error) {
	return number(r, bounds.String, bounds.Parse)
}

// Int reads a whole number from lowest to highest, which may be negative. It accepts the same
// notations as [Reader.Uint].
func (r *Reader) Int(lowest, highest int64) (int64, error) {
	want := func() string { return fmt.Sprintf("a whole number from %d to %d", lowest, highest) }
	return number(r, want, func(text string) (int64, bool) {
		n, err := strconv.ParseInt(text, 10, 64)
		return n, err == nil && lowest <= n && n <= highest && strconv.FormatInt(n, 10) == text
	})
}

func number[N int64 | uint64](r *Reader, want func() string, parse func(string) (N, bool)) (N, error) {
	if word := r.peekNumber(); len(word) > 0 && !word.IsValid() {
		return 0, r.Refuse("is not valid JSON: %s is not a number", utf8text.Clip(string(word)))
	}
	if r.decoder.PeekKind() != jsontext.KindNumber {
		return 0, r.wrongType(want())
	}
	value, err := r.decoder.ReadValue()
	if err != nil {
		return 0, r.syntax(err)
	}
	text := string(value)
	digits := text
	if strings.HasSuffix(r.field, "_ms") {
		digits = plainDigits(text)
	}
	n, ok := parse(digits)
	isLogIndex := strings.HasSuffix(r.field, "token") || strings.HasSuffix(r.field, "index")
	switch {
	case ok:
		return n, nil
	case isLogIndex && isFloat(text):
		return 0, r.Refuse("must be %s in plain digits, not %s; a floating-point number may have been rounded, so keep the value in an integer type", want(), utf8text.Clip(text))
	}
	return 0, r.Refuse("must be %s, not %s", want(), utf8text.Clip(text))
}

// peekNumber returns the part of a field's value that looks like a number. The decoder would accept
// the 0 of 0500, and then report a missing comma.
func (r *Reader) peekNumber() jsontext.Value {
	value := bytes.TrimLeft(r.decoder.UnreadBuffer(), ":"+space)
	rest := bytes.TrimLeft(value, "0123456789+-.eE")
	return value[:len(value)-len(rest)]
}

// plainDigits rewrites a whole number in floating-point notation, such as 60000.0 or 6e4, and returns
// any other JSON number unchanged. It moves the decimal point in the text, so it never rounds.
func plainDigits(text string) string {
	if !isFloat(text) {
		return text
	}
	mantissa, exponent, _ := strings.Cut(strings.ToLower(text), "e")
	integer, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimRight(integer+fraction, "0")
	if digits == "" || digits == "-" {
		return "0"
	}
	shift, err := strconv.ParseInt(cmp.Or(exponent, "0"), 10, 32)
	zeros := shift + int64(len(integer)-len(digits)) // between the digits and the decimal point
	if err != nil || zeros < 0 || zeros > 18 {       // an int64 has at most 19 digits
		return text
	}
	n, err := strconv.ParseInt(digits+strings.Repeat("0", int(zeros)), 10, 64)
	if err != nil {
		return text
	}
	return strconv.FormatInt(n, 10)
}

func isFloat(number string) bool { return strings.ContainsAny(number, ".eE") }
