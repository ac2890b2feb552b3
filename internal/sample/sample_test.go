package sample_test

import (
	"slices"
	"testing"

	"leasehold/internal/sample"
)

func TestOneIn_RunsEveryNthCase(t *testing.T) {
	t.Setenv("LEASEHOLD_FULL", "other suite-2")
	for number, want := range map[string][]int{"": {0, 1, 2, 3, 4}, "9": {0, 3}, "10": {2}, "11": {1, 4}} {
		t.Setenv("LEASEHOLD_SAMPLE", number)
		var ran []int
		for i := range 5 {
			t.Run("case", func(t *testing.T) {
				sample.OneIn(t, "suite", 3, i)
				ran = append(ran, i)
			})
		}
		if !slices.Equal(ran, want) {
			t.Errorf("sample %q ran the cases %v, want %v", number, ran, want)
		}
	}
}

func TestOneIn_RunsEveryCaseOfAFullSuite(t *testing.T) {
	t.Setenv("LEASEHOLD_SAMPLE", "1")
	t.Setenv("LEASEHOLD_FULL", "other suite")
	ran := false
	t.Run("case", func(t *testing.T) {
		sample.OneIn(t, "suite", 3, 0)
		ran = true
	})
	if !ran {
		t.Error("a case was skipped, although LEASEHOLD_FULL names its suite")
	}
}
