package strictjson

import (
	"math"
	"strconv"
	"strings"
	"testing"
)

func TestPlainDigits_AcceptsEveryNotationOfAWholeNumber(t *testing.T) {
	zeros := strings.Repeat("0", 30000)
	for text, want := range map[string]int64{
		"60000.0": 60000, "60000.000": 60000, "6e4": 60000, "6.0E+4": 60000, "0.06e6": 60000, "600000e-1": 60000, "6e0004": 60000,
		"-1.5e3": -1500, "0.0": 0, "-0.0": 0, "0e99999999999999999999": 0, "1e18": 1e18,
		"9007199254740993.0": 1<<53 + 1, "9223372036854775807.0": math.MaxInt64, "-9223372036854775808.0": math.MinInt64,
		"6." + zeros: 6, "6" + zeros + "e-30000": 6, "0." + zeros + "6e30001": 6,
	} {
		if got := plainDigits(text); got != strconv.FormatInt(want, 10) {
			t.Errorf("plainDigits(%.40s) = %.40s, want %d", text, got, want)
		}
	}
}

func TestPlainDigits_LeavesFractionsAndOverflowsUnchanged(t *testing.T) {
	for _, text := range []string{
		"0.5", "60000.0000000000001", "60001e-1", "1e-999999999",
		"1e19", "9223372036854775808.0", "1e999999999", "1e9223372036854775807", "1e99999999999999999999",
		"1",
	} {
		if got := plainDigits(text); got != text {
			t.Errorf("plainDigits(%s) = %s, want the same text", text, got)
		}
	}
}
