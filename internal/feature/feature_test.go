package feature_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
)

// Released versions announce these numbers.
func TestLevelsKeepTheirNumbers(t *testing.T) {
	t.Parallel()
	levels := []uint32{feature.Forms, feature.Eager, feature.Promises, feature.Roles, feature.Streams, feature.Compaction, feature.Strippable,
		feature.GlobalSubscriptions, feature.Materialized, feature.Events, feature.Trees, feature.Functions, feature.Generators,
		feature.PackedSessions, feature.Handover, feature.ChunkRecords, feature.TimeZones, feature.Topics, feature.Webhooks}
	if got, want := fmt.Sprint(levels), "[2 3 4 5 6 7 8 9 10 11 13 14 15 16 17 18 19 20 21]"; got != want {
		t.Errorf("the levels are %s, want %s", got, want)
	}
	for _, level := range append(levels, feature.Current) {
		if feature.Name(level) == "" {
			t.Errorf("level %d has no name", level)
		}
	}
}

func TestRequire(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		level  uint32
		lowest []uint32 // the members' lowest level at each poll, 0 if unknown; the last value repeats
		want   string
	}{
		{"all have it", feature.Streams, []uint32{feature.Streams}, "<nil>"},
		{"an older member", feature.Streams, []uint32{feature.Streams - 1}, "fabric shop runs a version that does not know streams, and "},
		{"a member is heard late", feature.Streams, []uint32{0, 0, feature.Current}, "<nil>"},
		{"a member is never heard", feature.Streams, []uint32{0}, "cannot be reached"},
		{"roles during an outage", feature.Roles, []uint32{0}, "<nil>"},
		{"roles with an older member", feature.Roles, []uint32{feature.Roles - 1}, "does not know roles"},
	} {
		synctest.Test(t, func(t *testing.T) {
			polls := 0
			lowest := func() uint32 {
				polls++
				return c.lowest[min(polls, len(c.lowest))-1]
			}
			if err := feature.Require(t.Context(), env.Real().Clock, "shop", lowest, c.level); !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%s: %v, want %q", c.name, err, c.want)
			}
		})
	}
}
