package trigger_test

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

func TestScheduleInATimeZone(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		start := l.service.Now() // virtual time starts at midnight UTC, which is 05:45 in Kathmandu
		l.deploy(functions.DeployRequest{Name: "clock", Schedule: "CRON_TZ=Asia/Kathmandu 47 5 * * sat-sun"}, func(event value.Value, ask func(string, ...string)) error {
			at, _ := field(field(event, "value"), "scheduledAt").Int64()
			ask("publish", `"out"`, value.Int((at-start)/60_000).String(), "{}")
			return nil
		})
		l.check(env.Sleep(l.Context(), env.RealClock(), 3*time.Minute))
		l.expect("out", "2")
	})
}

func (p stubPlanet) AllLocations() []api.Location { return []api.Location{p.Local()} }
