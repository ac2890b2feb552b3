package cluster

import (
	"context"
	"time"

	"leasehold/transport"
)

// connectProbe opens a probe connection with dial, which must limit its own duration.
//
// No single timeout suits both reasons for a slow dial. A slow name server needs one long attempt,
// or a healthy peer would be reported as unreachable. A peer whose packets were dropped needs short
// attempts, because TCP retransmits less and less often. So short attempts run beside a long one.
func connectProbe(ctx context.Context, dial func(context.Context) (*transport.Probe, error)) (*transport.Probe, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	short := make(chan *transport.Probe, 1)
	go func() {
		defer close(short)
		tick := time.NewTicker(askTimeout)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
			attempt, endAttempt := context.WithTimeout(ctx, askTimeout)
			probe, err := dial(attempt)
			endAttempt()
			if err == nil {
				short <- probe
				cancel()
				return
			}
		}
	}()
	probe, err := dial(ctx)
	cancel()
	if other := <-short; other != nil {
		if err != nil {
			return other, nil
		}
		other.Close()
	}
	return probe, err
}
