package http

import (
	"math/bits"
	"sync/atomic"
	"time"
)

// latency is a histogram of request durations. Each power of two of microseconds has eight buckets.
// Percentile returns a bucket's upper bound, which is too high by at most 12.5 % (1 µs below 16 µs).
type latency struct {
	buckets [latencyBuckets]atomic.Uint64
}

const latencyBuckets = 34 * 8 // up to more than an hour

func latencyBucket(duration time.Duration) int {
	us := uint64(max(duration.Microseconds(), 0))
	if us < 16 {
		return int(us)
	}
	power := bits.Len64(us) - 4 // us>>power is 8 to 15
	return min(8*power+int(us>>power), latencyBuckets-1)
}

// bucketUpperBound is the upper bound of a bucket.
func bucketUpperBound(bucket int) time.Duration {
	if bucket < 16 {
		return time.Duration(bucket+1) * time.Microsecond
	}
	power := bucket/8 - 1
	return time.Duration(uint64(bucket-8*power+1)<<power) * time.Microsecond
}

func (l *latency) count(duration time.Duration) { l.buckets[latencyBucket(duration)].Add(1) }

// Counters holds the request counters of a server since its start.
type Counters struct {
	// Classes are requests by the first digit of their status.
	Classes [classes]uint64
	latency [latencyBuckets]uint64
}

// Counters reads the counters.
func (s *Server) Counters() *Counters {
	out := &Counters{}
	for i := range s.metrics.requests {
		for class := range out.Classes {
			out.Classes[class] += s.metrics.requests[i][class].Load()
		}
	}
	for i := range out.latency {
		out.latency[i] = s.metrics.latency.buckets[i].Load()
	}
	return out
}

// Percentile returns a quantile, from 0 to 1, of the latency of the requests since an earlier reading. It returns false if there were none.
func (c *Counters) Percentile(before *Counters, quantile float64) (time.Duration, bool) {
	total := uint64(0)
	for i := range c.latency {
		total += c.latency[i] - before.latency[i]
	}
	if total == 0 {
		return 0, false
	}
	wanted := max(uint64(quantile*float64(total)+0.5), 1)
	for i, seen := 0, uint64(0); i < latencyBuckets; i++ {
		if seen += c.latency[i] - before.latency[i]; seen >= wanted {
			return bucketUpperBound(i), true
		}
	}
	return bucketUpperBound(latencyBuckets - 1), true
}
