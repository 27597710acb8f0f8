package backoff_test

import (
	"math"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/backoff"
)

func TestDelay(t *testing.T) {
	t.Parallel()
	p := backoff.Policy{Min: time.Second, Max: 5 * time.Second}
	for failures, seconds := range map[int]time.Duration{0: 1, 1: 1, 2: 2, 3: 4, 4: 5, math.MaxInt: 5} {
		if got := p.Delay(failures); got != seconds*time.Second {
			t.Errorf("the delay after %d failures is %s, want %s", failures, got, seconds*time.Second)
		}
	}
	if got := (backoff.Policy{Max: time.Second}).Delay(math.MaxInt); got != 0 {
		t.Errorf("the delay without a minimum is %s, want none", got)
	}
}
