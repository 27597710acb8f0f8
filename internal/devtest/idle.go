package devtest

import (
	"context"
	"math"
	"runtime/metrics"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/hrtimer"
)

// These durations are on the machine's clock.
const (
	minIdlePollInterval = 100 * time.Microsecond
	maxIdlePollInterval = time.Millisecond
	// syscallPatience is how long a system call counts as work. It covers the turns of other processes on a busy machine.
	syscallPatience = 50 * time.Millisecond
)

// idleWatch tells when the process has nothing to do. It is for one goroutine at a time.
type idleWatch struct {
	machine  env.Clock
	outgoing *outgoing
	// inSyscall is how many goroutines were in a system call when the process was last idle. Some always are, such as the reader of the input.
	inSyscall uint64
}

func newIdleWatch(machine env.Clock, o *outgoing) *idleWatch {
	return &idleWatch{machine: machine, outgoing: o, inSyscall: math.MaxUint64}
}

// await returns when no other goroutine can run and no outgoing request is in flight. It looks twice, because a message on a socket
// belongs to no goroutine.
func (w *idleWatch) await(ctx context.Context) error {
	samples := []metrics.Sample{{Name: "/sched/goroutines/running:goroutines"}, {Name: "/sched/goroutines/runnable:goroutines"},
		{Name: "/sched/goroutines/not-in-go:goroutines"}}
	var waker hrtimer.Waker
	defer waker.Close()
	began, interval := w.machine.Monotonic(), minIdlePollInterval
	for idle, busyAt := 0, began; idle < 2; {
		if err := w.sleep(ctx, &waker, interval); err != nil {
			return err
		}
		metrics.Read(samples)
		now := w.machine.Monotonic()
		if samples[0].Value.Uint64()+samples[1].Value.Uint64() > 1 || w.outgoing.inFlight() != "" {
			busyAt = now
		} else if samples[2].Value.Uint64() <= w.inSyscall || now-busyAt >= syscallPatience {
			idle, interval = idle+1, minIdlePollInterval
			continue
		}
		idle, interval = 0, min(max((now-began)/2, minIdlePollInterval), maxIdlePollInterval)
	}
	w.inSyscall = samples[2].Value.Uint64()
	return nil
}

// sleep is punctual. A test has hundreds of steps, and a plain timer would take a millisecond for each look.
func (w *idleWatch) sleep(ctx context.Context, waker *hrtimer.Waker, d time.Duration) error {
	timer := w.machine.Timer(d)
	defer timer.Stop()
	waker.After(d)
	select {
	case <-timer.C():
	case <-ctx.Done():
	}
	return ctx.Err()
}
