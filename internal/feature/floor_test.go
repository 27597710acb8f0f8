package feature_test

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
)

func TestRefusalsAreLoggedRarelyAndExpire(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		r := feature.Refusals{Clock: env.RealClock(), Log: slog.New(slog.NewTextHandler(&log, nil))}
		for range 90 {
			r.Add(&feature.TooOldError{Peer: "location syd", Floor: feature.Oldest})
			<-time.After(time.Second)
		}
		if n := strings.Count(log.String(), "location syd runs a release before 0.4.0"); n != 2 {
			t.Errorf("the log of 90 seconds:\n%s", &log)
		}
		if reason := r.Reason(); !strings.Contains(reason, "upgrade it to 0.4.0 first") || strings.Contains(reason, "syd") {
			t.Errorf("the reason is %q", reason)
		}
		if <-time.After(time.Minute); r.Reason() != "" {
			t.Errorf("a minute later the reason is %q", r.Reason())
		}
	})
}
