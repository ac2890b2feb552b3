package jsonnumber

import (
	"math"
	"strings"
	"testing"
)

func TestWhole_AcceptsEveryNotationOfAWholeNumber(t *testing.T) {
	zeros := strings.Repeat("0", 30000)
	for text, want := range map[string]int64{
		"60000.0": 60000, "60000.000": 60000, "6e4": 60000, "6.0E+4": 60000, "0.06e6": 60000, "600000e-1": 60000, "6e0004": 60000,
		"-1.5e3": -1500, "0.0": 0, "-0.0": 0, "0e99999999999999999999": 0, "1e18": 1e18,
		"9007199254740993.0": 1<<53 + 1, "9223372036854775807.0": math.MaxInt64, "-9223372036854775808.0": math.MinInt64,
		"6." + zeros: 6, "6" + zeros + "e-30000": 6, "0." + zeros + "6e30001": 6,
	} {
		if got, ok := Whole(text); !ok || got != want {
			t.Errorf("Whole(%.40s) = %d, %v, want %d", text, got, ok, want)
		}
	}
}

func TestWhole_RefusesFractionsOverflowsAndOtherText(t *testing.T) {
	for _, text := range []string{
		"0.5", "60000.0000000000001", "60001e-1", "1e-999999999",
		"1e19", "9223372036854775808.0", "1e999999999", "1e9223372036854775807", "1e99999999999999999999",
		"", "1", "1.", ".0", "01.0", "+1.0", "1e", "0e", "1.0.0", "-", "true", `"0.0"`, "[0.0]",
	} {
		if got, ok := Whole(text); ok {
			t.Errorf("Whole(%s) = %d, want a refusal", text, got)
		}
	}
}
