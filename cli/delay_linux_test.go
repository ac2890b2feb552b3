package cli

import (
	"flag"
	"math/rand/v2"
	"testing"
	"time"
)

var seed = flag.Uint64("seed", 1, "seed of the random delays and faults; 0 chooses a new seed for each test")

// seededRandom returns a source of random numbers, and logs the flag that repeats them.
func seededRandom(t *testing.T) *rand.Rand {
	t.Helper()
	s := *seed
	if s == 0 {
		s = rand.Uint64()
	}
	t.Logf("to repeat the random choices of this test, use -seed %d", s)
	return rand.New(rand.NewPCG(s, 0))
}

// randomDelay returns a duration from 0 up to limit.
func randomDelay(random *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(random.Float64() * float64(limit))
}

// elapse lets real time pass. Use it only if the duration is an input of the test, such as the
// length of a pause or the moment of a signal. The test must still pass if elapse returns late. To
// wait until something has happened, use server.until.
func elapse(d time.Duration) { time.Sleep(d) }
