package main

import (
	"context"
	"fmt"
	"log"
	"slices"
	"time"
)

const (
	warmUpClients  = 64
	warmUpDuration = time.Second // length of the measured period of each run
	warmUpFailures = 3           // number of failed runs after which a warm-up gives up
	minWarmUpRuns  = 6
	// minRise is the factor by which a rate must grow to count as rising.
	minRise = 1.05
)

// warmUp repeats a workload until its rate has stopped rising. The rule is the same for all peers,
// but ZooKeeper needs by far the longest, because its JVMs compile their code while they run it.
func (c *cluster) warmUp(ctx context.Context, w work) error {
	var rates []float64
	for failures := 0; mayStillRise(rates); {
		m, err := c.runOnLeader(ctx, w, warmUpClients, warmUpDuration)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err == nil {
			rates = append(rates, m.value)
		} else if failures++; failures == warmUpFailures {
			return fmt.Errorf("warm up %s with the workload %s: %w", c.peer, w.name, err)
		}
	}
	log.Printf("  warm-up of %s: %.0f", w.name, rates)
	return nil
}

// mayStillRise reports whether the best rate in the second half of a warm-up is clearly above the
// best rate in its first half. A rate rises in steps, and the pauses between them are longer on a
// slower machine. So the rule does not wait for a fixed time, but for as long as the rise has taken.
func mayStillRise(rates []float64) bool {
	if len(rates) < minWarmUpRuns {
		return true
	}
	half := len(rates) / 2
	return slices.Max(rates[half:]) > minRise*slices.Max(rates[:half])
}
