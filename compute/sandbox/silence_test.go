package sandbox

import (
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// manualClock is a clock whose monotonic time the test sets.
type manualClock struct {
	env.Clock
	now time.Duration
}

func (j *manualClock) Monotonic() time.Duration { return j.now }

// TestWatchdogTellsStuckFromStarved checks that the watchdog distinguishes a stuck function from a process that gets no CPU time.
func TestWatchdogTellsStuckFromStarved(t *testing.T) {
	t.Parallel()
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	p := NewProcess([]string{program, "run-functions", EngineFolder}, env.RealClock(), slog.New(slog.DiscardHandler))
	t.Cleanup(p.Close)
	f := Function{Name: "f", Source: func() (string, error) { return "export default () => 1", nil }}
	if _, err := p.Run(t.Context(), &f, []byte("{}"), nil); err != nil {
		t.Fatal(err)
	}
	if _, known := env.ProcessorTimeOf(os.Getpid()); !known {
		return // without CPU times, the watchdog uses elapsed time
	}
	clock := &manualClock{}
	s := watchdog{clock: clock, pid: p.active.pid}
	for _, step := range []struct {
		now            time.Duration
		stuck, starved bool
	}{{probeDelay, false, false}, {probeDelay + 10*time.Second, false, false}, {probeDelay + starvationTimeout, true, true}} {
		clock.now = step.now
		if stuck, starved := s.check(); stuck != step.stuck || starved != step.starved {
			t.Errorf("after %s: stuck %v, starved %v", step.now, stuck, starved)
		}
	}
	s = watchdog{clock: clock, pid: os.Getpid()}
	s.check()
	s.cpuAtStart = -time.Hour // as if this process had worked since
	clock.now += stuckTimeout
	if stuck, starved := s.check(); !stuck || starved {
		t.Errorf("a function that keeps its process busy: stuck %v, starved %v", stuck, starved)
	}
}
