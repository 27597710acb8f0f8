package regionfeed

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
)

func TestConfirmationAgesWhileItTravels(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for travel, want := range map[time.Duration]time.Duration{tail.MaxHold / 4: tail.MaxHold * 3 / 4, 3 * tail.MaxHold: tail.MaxHold / 2} {
			d := date{At: env.RealClock().Monotonic() - tail.MaxHold}
			left, err := d.confirm(env.RealClock(), func() (uint64, error) {
				time.Sleep(travel)
				return 0, nil
			})
			if err != nil || left != want {
				t.Errorf("after %v it is good for %v, %v", travel, left, err)
			}
		}
	})
}
