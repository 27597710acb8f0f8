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
	if got, want := fmt.Sprint(feature.Oldest, feature.Repairs), "36 37"; got != want {
		t.Errorf("the levels are %s, want %s", got, want)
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
		{"all have it", feature.Repairs, []uint32{feature.Repairs}, "<nil>"},
		{"an older member", feature.Repairs, []uint32{feature.Oldest}, "fabric shop needs 0.5.0"},
		{"a member is heard late", feature.Repairs, []uint32{0, 0, feature.Current}, "<nil>"},
		{"a member is never heard", feature.Repairs, []uint32{0}, "cannot be reached"},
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
