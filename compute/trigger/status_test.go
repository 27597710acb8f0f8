package trigger_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
)

func TestFailingTriggerShowsInTheStatus(t *testing.T) {
	t.Parallel()
	inLocation(t, func(l *location) {
		status := func() string {
			time.Sleep(time.Minute)
			synctest.Wait()
			stats, err := functions.Of(l.service).Stats(l.Context(), l.rootCall(), &functions.Deployment{Name: "copy"}, false)
			l.check(err)
			return stats.BlockedReason
		}
		l.deploy(functions.DeployRequest{Name: "copy", Stream: "in"}, copyToOut)
		l.check(api.StreamsOf(l.service).Drop(l.Context(), l.rootCall(), "in"))
		if got := status(); !strings.Contains(got, `"in"`) {
			l.Errorf("the status is %q", got)
		}
		l.createStream(api.StreamInfo{Name: "in"})
		if got := status(); got != "" {
			l.Errorf("the status stays %q", got)
		}
	})
}
