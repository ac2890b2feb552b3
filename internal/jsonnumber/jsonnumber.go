// Package jsonnumber handles JSON numbers in floating-point notation, such as 60000.0 or 6e4, which
// package strictjson rejects. A duration may have that notation, because programs often compute
// durations in floating point. A token may not, because a float64 rounds integers above 2^53.
package jsonnumber

import (
	"cmp"
	"encoding/json"
	"strconv"
	"strings"

	"leasehold/utf8text"
)

// Reader is a *strictjson.Reader. This package cannot name that type, because strictjson imports it.
type Reader interface {
	Refuse(format string, args ...any) error
}

// Last returns the text that the latest Uint or Int of a reader has consumed, even if the call failed.
// Package strictjson sets Last, because a method would become part of its public API.
var Last func(Reader) string

// IsFloat reports whether the text of a number is valid JSON, and has a decimal point or an exponent.
func IsFloat(text string) bool { return strings.ContainsAny(text, ".eE") && json.Valid([]byte(text)) }

// Whole returns the value of a number in floating-point notation, if that value is exactly an int64.
// It moves the decimal point in the text, so it never rounds, and a large exponent costs nothing.
func Whole(text string) (n int64, ok bool) {
	if !IsFloat(text) {
		return 0, false
	}
	mantissa, exponent, _ := strings.Cut(strings.ToLower(text), "e")
	integer, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimRight(integer+fraction, "0")
	if digits == "" || digits == "-" {
		return 0, true
	}
	shift, err := strconv.ParseInt(cmp.Or(exponent, "0"), 10, 32)
	zeros := shift + int64(len(integer)-len(digits)) // between the digits and the decimal point
	if err != nil || zeros < 0 || zeros > 18 {       // an int64 has at most 19 digits
		return 0, false
	}
	n, err = strconv.ParseInt(digits+strings.Repeat("0", int(zeros)), 10, 64)
	return n, err == nil
}

// RefuseFloat returns the error for a floating-point number that r has read in place of an integer.
func RefuseFloat(r Reader, lowest, highest uint64) error {
	return r.Refuse("must be a whole number from %d to %d in plain digits, not %s; a floating-point number may have been rounded, so keep the value in an integer type",
		lowest, highest, utf8text.Clip(Last(r)))
}
