package trigger_test

import (
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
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

func TestExtendedSchedulesAreRefusedBesideAnOlderLocation(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		l.level.Store(feature.TimeZones - 1)
		idle := func(value.Value, func(string, ...string)) error { return nil }
		l.deploy(functions.DeployRequest{Name: "clock", Schedule: "0 3 * * mon-fri"}, idle)
		_, ofFunction := functions.Of(l.service).Deploy(l.Context(), l.rootCall(), functions.DeployRequest{Name: "clock", Source: "clock", Schedule: "@daily"})
		_, ofPipeline := pipelines.Of(l.service).Deploy(l.Context(), l.rootCall(), pipelines.DeployRequest{Name: "ticks",
			Text: "CREATE TRIGGER t WITH (expression = 'CRON_TZ=Asia/Tokyo 0 0 7 ? * *'); INSERT INTO days SELECT triggered_time AS at FROM t;"})
		for _, err := range []error{ofFunction, ofPipeline} {
			if err == nil || !strings.Contains(err.Error(), feature.Name(feature.TimeZones)) {
				l.Errorf("got %v, want a refusal that names the feature", err)
			}
		}
	})
}

func (p stubPlanet) AllLocations() []api.Location { return []api.Location{p.Local()} }
