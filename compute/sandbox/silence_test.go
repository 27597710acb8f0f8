package sandbox

import (
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// jumping is a clock that a test moves.
type jumping struct {
	env.Clock
	now time.Duration
}

func (j *jumping) Monotonic() time.Duration { return j.now }

// TestSilence checks that a function is not blamed for the time in which its process got nothing from the processors.
func TestSilence(t *testing.T) {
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
		return // then the clock counts
	}
	clock := &jumping{}
	s := watchdog{clock: clock, process: p.active.pid}
	for _, step := range []struct {
		now            time.Duration
		stuck, starved bool
	}{{probeAfter, false, false}, {probeAfter + 10*time.Second, false, false}, {probeAfter + starvationTimeout, true, true}} {
		clock.now = step.now
		if stuck, starved := s.check(); stuck != step.stuck || starved != step.starved {
			t.Errorf("after %s: stuck %v, starved %v", step.now, stuck, starved)
		}
	}
	s = watchdog{clock: clock, process: os.Getpid()}
	s.check()
	s.cpuAtStart = -time.Hour // as if this process had worked since
	clock.now += stuckTimeout
	if stuck, starved := s.check(); !stuck || starved {
		t.Errorf("a function that keeps its process busy: stuck %v, starved %v", stuck, starved)
	}
}
