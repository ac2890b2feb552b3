package main

import (
	"errors"
	"testing"
	"testing/synctest"
)

// A JVM's rate rises in steps. On a slower machine, each step and each pause takes more runs.
func TestMayStillRise_OutlastsPausesOnSlowerMachines(t *testing.T) {
	steps := []float64{500, 1200, 1400, 1400, 1500, 1800, 2000, 2300, 400, 1900, 2400, 2800, 3000, 4000}
	for _, slowness := range []int{1, 2, 5, 9} {
		var rates []float64
		for mayStillRise(rates) {
			rates = append(rates, steps[min(len(rates)/slowness, len(steps)-1)])
		}
		if rise := slowness * len(steps); len(rates) < rise || len(rates) > 2*rise {
			t.Errorf("a rate that rises for %d runs is warmed up for %d; want between one and two times as many", rise, len(rates))
		}
	}
}

func TestWarmUp_EndsSoonIfTheRateIsSteady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runs := 0
		c := ledBySecondNode(fake{onConnect: func([]string) { runs++ }})
		if err := c.warmUp(t.Context(), works[0]); runs != minWarmUpRuns || err != nil {
			t.Errorf("the warm-up ends after %d runs with %v; want %d runs", runs, err, minWarmUpRuns)
		}
	})
}

func TestWarmUp_ReportsRunsThatKeepFailing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		full := errors.New("full")
		if err := ledBySecondNode(fake{fails: full}).warmUp(t.Context(), works[0]); !errors.Is(err, full) {
			t.Errorf("the warm-up ends with %v; want %v", err, full)
		}
	})
}
