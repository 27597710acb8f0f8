package pebble

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// TestPacer simulates writing an sstable in virtual time. The pacer yields the processor at every block while yields are short,
// and less often when they are long, so that the writer keeps a share of the time.
func TestPacer(t *testing.T) {
	t.Parallel()
	const blocks, perBlock = 1000, 20 * time.Microsecond
	for wait, want := range map[time.Duration]int{0: blocks, 50 * time.Microsecond: blocks, 800 * time.Microsecond: 100, 20 * time.Millisecond: 4} {
		synctest.Test(t, func(t *testing.T) {
			var p pacer
			clock, yields := env.RealClock(), 0
			for range blocks {
				p.pace(clock, func() { yields++; time.Sleep(wait) })
				time.Sleep(perBlock)
			}
			if yields != want {
				t.Errorf("%d yields of %v each, want %d", yields, wait, want)
			}
		})
	}
}
