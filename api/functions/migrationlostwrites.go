package functions

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
)

// RunLostWrites repeats the writes that lose to this location's migrations, in one scope, until the context ends.
func (f Verbs) RunLostWrites(ctx context.Context, e compute.Env) {
	// A pause follows each pass, and bounds their share of the time. No commit announces that a migration is stable, hence recheck.
	const minPause, maxPause, pauseFactor, recheck = 50 * time.Millisecond, 2 * time.Second, 10, time.Second
	wake := make(chan struct{}, 1)
	defer e.Fabric.Observers().Watch(fabric.LateWritesCollection, wake)()
	verbs, handled, lastFailure := f.service.ForRunners(e.Tenant, e.Name, e.Fabric), map[string]bool{}, ""
	for ctx.Err() == nil {
		began, changed, runner := e.Clock.Monotonic(), e.Fabric.Changed(), Migrations{Service: f.service, Call: verbs.Call("")}.runner(nil)
		runner.DB = admittedDatabase{runner.DB.(*migrationDatabase), verbs}
		watching, err := runner.RestoreLostWrites(ctx, handled)
		if err != nil && ctx.Err() == nil && e.Fabric.WritesRefused() == nil {
			if code := string(api.AsError(err).Code); code != lastFailure { // the message may quote a row
				lastFailure = code
				e.Log.Warn("the writes that have lost to a migration are not restored yet; the location tries again", "code", code)
			}
		}
		_ = env.Sleep(ctx, e.Clock, min(minPause+pauseFactor*(e.Clock.Monotonic()-began), maxPause)) // the loop checks the context
		if !watching && err == nil {
			select {
			case <-wake:
			case <-ctx.Done():
			}
			continue
		}
		timer := e.Clock.Timer(recheck)
		select {
		case <-changed:
		case <-timer.C():
		case <-ctx.Done():
		}
		timer.Stop()
	}
}
