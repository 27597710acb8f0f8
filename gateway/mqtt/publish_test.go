package mqtt

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/internal/env"
)

// TestLimitsDelayMessages checks that a rate limit delays a publish, while a limit that does not reset by itself, such as storage, refuses it.
func TestLimitsDelayMessages(t *testing.T) {
	t.Parallel()
	limit := func(retryAfter time.Duration) error {
		return fmt.Errorf("refused: %w", &metering.LimitError{Limit: "one", RetryAfter: retryAfter})
	}
	synctest.Test(t, func(t *testing.T) {
		begin, tries := time.Now(), 0
		err := retryWhileRateLimited(t.Context(), env.RealClock(), func() error {
			if tries++; tries < 3 {
				return limit(20 * time.Second)
			}
			return nil
		})
		if took := time.Since(begin); err != nil || tries != 3 || took != 40*time.Second {
			t.Errorf("published at try %d after %s (%v)", tries, took, err)
		}
		full := limit(0)
		if err := retryWhileRateLimited(t.Context(), env.RealClock(), func() error { return full }); !errors.Is(err, full) {
			t.Errorf("a full store is answered with %v", err)
		}
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		if err := retryWhileRateLimited(canceled, env.RealClock(), func() error { return limit(time.Hour) }); !errors.Is(err, packets.ErrServerBusy) {
			t.Errorf("when the client has left: %v", err)
		}
	})
}
