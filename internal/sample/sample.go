// Package sample lets a long test suite run only a part of its cases, so that CI stays short.
// The file .ci/suites lists the suites that use it, and scripts/tests.sh has the same rule for the
// Makefile.
package sample

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// variable holds the number of the sample. If it is empty, every case runs.
const variable = "LEASEHOLD_SAMPLE"

// fullVariable holds the names of the suites that run in full, separated by spaces.
const fullVariable = "LEASEHOLD_FULL"

// OneIn skips the case at index unless it belongs to the sample, which contains every nth case of
// the suite. Any n consecutive sample numbers together cover all cases.
func OneIn(t testing.TB, suite string, n, index int) {
	t.Helper()
	text := os.Getenv(variable)
	fullSuites := strings.Fields(os.Getenv(fullVariable))
	if text == "" || slices.Contains(fullSuites, suite) {
		return
	}
	number, err := strconv.ParseUint(text, 10, 30)
	if err != nil {
		t.Fatalf("invalid %s: %v", variable, err)
	}
	if (int(number)+index)%n != 0 {
		t.Skipf("not in the sample %s=%s", variable, text)
	}
}
