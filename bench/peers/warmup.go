package main

import (
	"context"
	"fmt"
	"log"
	"slices"
	"time"
)

const (
	minWarmUpClients = 64
	warmUpDuration   = time.Second // length of the measured period of each run
	warmUpFailures   = 3           // number of failed runs after which a warm-up gives up
	minWarmUpRuns    = 10
	// minRise is the factor by which a rate must grow to count as rising.
	minRise = 1.05
)

// warmUp repeats a workload until its rate has stopped rising. The rule is the same for all peers,
// but ZooKeeper needs by far the longest, because its JVMs compile their code while they run it.
//
// It uses as many clients as the largest run of the workload. With fewer clients, slow links could
// limit the rate, and hide that the nodes are still cold.
func (c *cluster) warmUp(ctx context.Context, w work) error {
	clients := slices.Max(append([]int{minWarmUpClients}, w.clients...))
	var rates []float64
	for failures := 0; mayStillRise(rates); {
		m, err := c.runOnLeader(ctx, w, clients, warmUpDuration)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err == nil {
			rates = append(rates, m.value)
			continue
		}
		log.Printf("  a run of the warm-up failed: %v", err)
		if failures++; failures == warmUpFailures {
			return fmt.Errorf("warm up %s with the workload %s: %w", c.peer, w.name, err)
		}
	}
	log.Printf("  warm-up of %s: %.0f", w.name, rates)
	return nil
}

// mayStillRise reports whether the best rate in the second half of a warm-up is clearly above the
// best rate in its first half. A rate rises in steps, and the pauses between them are longer on a
// slower machine. So a warm-up lasts about twice as long as the rise, however long that takes.
func mayStillRise(rates []float64) bool {
	if len(rates) < minWarmUpRuns {
		return true
	}
	half := len(rates) / 2
	return slices.Max(rates[half:]) > minRise*slices.Max(rates[:half])
}
