package api

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// blockedReason explains why the location that owns a partition of a subscription cannot hand it over. Each time a location joins, it becomes a new incarnation
// with its own replica id (origin); "syd.2" is the second incarnation of syd.
func TestPartitionBlockedReason(t *testing.T) {
	t.Parallel()
	state := &MeshState{
		Locations: []Location{{Name: "fra", Incarnation: 1, State: "down"}, {Name: "syd", Incarnation: 2, State: "evicting"}, {Name: "syd", Incarnation: 3, State: "up"}},
		Names:     map[clock.Origin]string{1: "fra", 2: "syd.2", 3: "syd.3", 4: "syd.1"},
	}
	for want, owner := range map[string]member.Member{
		"fra is unreachable":     {Origin: 1, Name: "fra", Incarnation: 1},
		"syd.2 is being evicted": {Origin: 2, Name: "syd", Incarnation: 2},
		"":                       {Origin: 3, Name: "syd", Incarnation: 3},
		"syd.1 has left":         {Origin: 4, Name: "syd", Incarnation: 1},
	} {
		if got := blockedReason(state, &owner); !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("origin %d waits for %q, want %q", owner.Origin, got, want)
		}
	}
}
