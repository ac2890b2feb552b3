package bench

import (
	"math/bits"
	"time"
)

// latencies is a histogram of durations in nanoseconds. Each power of two is divided into 128
// buckets of equal width, so the relative error is at most 1/128. The histogram takes 35 KB,
// regardless of the number of values.
//
//	value     0 … 127   128 … 255   256 … 511   512 … 1023   …
//	width     1         1           2           4
//	buckets   128       128         128         128
//
// The last bucket ends at about 18 minutes, and also counts all larger values.
type latencies struct {
	buckets [powers * perPower]uint64
	count   uint64
	max     time.Duration // the largest value, not rounded to a bucket
}

const (
	perPower = 1 << 7
	powers   = 34
)

func (l *latencies) add(d time.Duration) {
	d = max(d, 0)
	l.buckets[bucket(uint64(d))]++
	l.count++
	l.max = max(l.max, d)
}

func (l *latencies) merge(other *latencies) {
	for i, n := range other.buckets {
		l.buckets[i] += n
	}
	l.count += other.count
	l.max = max(l.max, other.max)
}

// quantile returns the duration that a fraction q of the values does not exceed. It rounds up to
// the end of the bucket, so that it never understates a latency.
func (l *latencies) quantile(q float64) time.Duration {
	if l.count == 0 {
		return 0
	}
	rank := min(uint64(q*float64(l.count))+1, l.count)
	seen := uint64(0)
	for i, n := range l.buckets {
		if seen += n; seen >= rank && i < len(l.buckets)-1 {
			return min(bucketEnd(i), l.max)
		}
	}
	return l.max
}

func bucket(v uint64) int {
	if v < perPower {
		return int(v)
	}
	shift := bits.Len64(v) - bits.Len64(perPower) // number of halvings that bring v below 2·perPower
	i := shift*perPower + int(v>>shift)
	return min(i, powers*perPower-1)
}

// bucketEnd returns the largest value that belongs to bucket i.
func bucketEnd(i int) time.Duration {
	if i < 2*perPower {
		return time.Duration(i)
	}
	shift := i/perPower - 1
	return time.Duration((uint64(i-shift*perPower)+1)<<shift - 1)
}
