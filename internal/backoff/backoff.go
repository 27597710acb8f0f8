// Package backoff computes the delay before a failed operation is tried again.
package backoff

import "time"

// Policy is an exponential backoff without jitter.
type Policy struct{ Min, Max time.Duration }

// Delay returns the delay after a number of consecutive failures: Min after the first, twice as long after each further one, and at most Max.
func (p Policy) Delay(failures int) time.Duration {
	d := p.Min
	for ; failures > 1 && d > 0 && d < p.Max; failures-- {
		d *= 2
	}
	return min(d, p.Max)
}
