package node

import "testing"

// TestRoomWanted: a location whose store could not be opened for writes waits for more room than there was then.
func TestRoomWanted(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	for _, c := range []struct{ reserve, needed, had, want int64 }{
		{256 * mib, 4 * mib, 0, 256 * mib},
		{16 * mib, 64 * mib, 3 * mib, 64 * mib},
		{16 * mib, 4 * mib, 24 * mib, 30 * mib}, // merging tables took more than there was
		{16 * mib, 4 * mib, 30 * mib, 37*mib + mib/2},
	} {
		if got := requiredFreeBytes(c.reserve, c.needed, c.had); got != c.want {
			t.Errorf("reserve %d, needed %d, free %d: %d, want %d", c.reserve, c.needed, c.had, got, c.want)
		}
	}
}
