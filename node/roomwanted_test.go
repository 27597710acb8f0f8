package node

import "testing"

// TestRequiredFreeBytesExceedsFailedAttempt checks that a location whose store could not be opened for writes waits for more free disk space than it had at that attempt.
func TestRequiredFreeBytesExceedsFailedAttempt(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	for _, c := range []struct{ reserve, needed, free, want int64 }{
		{256 * mib, 4 * mib, 0, 256 * mib},
		{16 * mib, 64 * mib, 3 * mib, 64 * mib},
		{16 * mib, 4 * mib, 24 * mib, 30 * mib}, // compaction needed more space than was free
		{16 * mib, 4 * mib, 30 * mib, 37*mib + mib/2},
	} {
		if got := requiredFreeBytes(c.reserve, c.needed, c.free); got != c.want {
			t.Errorf("reserve %d, needed %d, free %d: %d, want %d", c.reserve, c.needed, c.free, got, c.want)
		}
	}
}
