package calendar_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/query/fn/calendar"
)

func TestZoneNamedNeedsAnExactName(t *testing.T) {
	t.Parallel()
	if zone, ok := calendar.ZoneNamed("Europe/Berlin"); !ok || zone.Local(0) != 3_600_000 {
		t.Errorf("Europe/Berlin: found %v, and 1970 begins at %d", ok, zone.Local(0))
	}
	for _, name := range []string{"", "Europe", "Europe/", "europe/berlin", "/Europe/Berlin", "Europe/../UTC"} {
		if _, ok := calendar.ZoneNamed(name); ok {
			t.Errorf("%q is accepted as a zone", name)
		}
	}
}
