package strictjson

import (
	"fmt"
	"strconv"
)

// Bounds is an inclusive range of integers.
type Bounds struct {
	What     string // describes the value in errors, such as "a whole number of …"
	Min, Max uint64
}

func (b Bounds) String() string { return fmt.Sprintf("%s from %d to %d", b.What, b.Min, b.Max) }

// Parse parses a decimal number within the bounds. It accepts only digits, and rejects a leading
// zero, which JSON forbids and some languages read as octal.
func (b Bounds) Parse(text string) (n uint64, ok bool) {
	if len(text) > 1 && text[0] == '0' {
		return 0, false
	}
	n, err := strconv.ParseUint(text, 10, 64) // rejects a sign
	return n, err == nil && b.Min <= n && n <= b.Max
}
