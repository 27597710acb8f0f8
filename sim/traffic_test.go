package sim

import (
	"testing"
	"time"
)

// TestTraffic checks the bounds on bandwidth and latency in a cluster that relays logs along trees, before and after locations
// fail. The "lost" locations are down for one phase, and then catch up. All times are virtual.
func TestTraffic(t *testing.T) {
	long(t)
	t.Parallel()
	for name, lost := range map[string]int{"one is lost": 1, "a region is lost": 6} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got, err := Measure(Load{Seed: 1, Locations: 48, Writers: 32, PerSecond: 5, Duration: time.Second, Lost: lost})
			if err != nil {
				t.Fatal(err)
			}
			const maxRoundTrip = 400 * time.Millisecond // between the most distant locations
			// Metadata is the overhead per log entry, and Copies the number of neighbours to which a writer sends its log. Beats is the
			// traffic of heartbeats and progress reports, and TokenRows the number of entries in a session token. Extra is the replication
			// delay beyond that of a direct link.
			for what, holds := range map[string]bool{
				"no violations":                           len(got.Violations) == 0,
				"at most 40 bytes of metadata":            got.Metadata > 0 && got.Metadata <= 40,
				"at most 4 copies":                        got.Copies > 0 && got.Copies <= 4,
				"no relay with more than twice the mean":  got.Busiest >= 1 && got.Busiest <= 2,
				"beats under 20 KB/s":                     got.Beats > 0 && got.Beats < 20_000,
				"tokens of at most 16 rows":               got.TokenRows > 0 && got.TokenRows <= 16,
				"extra delay up to 40 ms":                 got.Extra.P99 > 0 && got.Extra.P99 <= 40*time.Millisecond,
				"after the loss within a round trip":      got.ExtraLost.P99 > got.Extra.P99 && got.ExtraLost.P99 <= maxRoundTrip,
				"hardly more transferred than was missed": got.Transferred >= 1 && got.Transferred < 1.5,
			} {
				if !holds {
					t.Errorf("want %s: %+v", what, got)
				}
			}
			t.Logf("%+v", got)
		})
	}
}
