package mesh

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// Pooled calls reuse one connection. ErrUnsent distinguishes a call that was never sent from one that was interrupted.
func TestPooledCallsShareConnectionAndReportErrUnsent(t *testing.T) {
	t.Parallel()
	arrived := make(chan struct{})
	a := newTransport(t, Config{Name: "a", Handler: newRecorder(t)})
	b := newTransport(t, Config{Name: "b", Handler: newRecorder(t), OnCall: func(ctx context.Context, _, method string, _ []byte) ([]byte, error) {
		if method == "hang" {
			close(arrived)
			<-ctx.Done()
		}
		address, _, err := remote(ctx)
		return []byte(address), err
	}})
	to := Peer{Name: "b", Address: listen(t, b)}
	first, err := a.CallPooled(t.Context(), to, "address", nil)
	if err != nil {
		t.Fatal(err)
	}
	if second, err := a.CallPooled(t.Context(), to, "address", nil); err != nil || string(second) != string(first) {
		t.Errorf("calls came from %s and %s, %v", first, second, err)
	}
	failed := make(chan error)
	go func() {
		_, err := a.CallPooled(t.Context(), to, "hang", nil)
		failed <- err
	}()
	<-arrived
	closeTransport(t, b)
	if err := <-failed; err == nil || errors.Is(err, ErrUnsent) {
		t.Errorf("a call that was broken off: %v", err)
	}
	if _, err := a.CallPooled(t.Context(), to, "address", nil); !errors.Is(err, ErrUnsent) {
		t.Errorf("a call to a location that is gone: %v", err)
	}
}

// idleClock closes stopped when the idle timer of a pooled connection is stopped.
type idleClock struct {
	env.Clock
	stopped chan struct{}
}

type reportingTimer struct {
	env.Timer
	stopped chan struct{}
}

func (c idleClock) Timer(d time.Duration) env.Timer {
	if d != connIdleTimeout {
		return c.Clock.Timer(d)
	}
	return reportingTimer{c.Clock.Timer(time.Hour), c.stopped}
}

func (t reportingTimer) Stop() bool {
	close(t.stopped)
	return t.Timer.Stop()
}

// Each call to an unreachable location creates a new pooled connection, whose goroutine must exit when the call fails.
func TestFailedPooledCallLeavesNoGoroutine(t *testing.T) {
	t.Parallel()
	b := newTransport(t, Config{Name: "b", Handler: newRecorder(t)})
	to := Peer{Name: "b", Address: listen(t, b)}
	closeTransport(t, b)
	machine, stopped := env.Real(), make(chan struct{})
	machine.Clock = idleClock{machine.Clock, stopped}
	a, err := New(Config{Name: "b", Identity: b.cfg.Identity, Env: machine, Handler: newRecorder(t)})
	if err != nil {
		t.Fatal(err)
	}
	defer closeTransport(t, a)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if _, err := a.CallPooled(ctx, to, "address", nil); err == nil {
		t.Fatal("a location that is gone has answered")
	}
	select {
	case <-stopped:
	case <-ctx.Done():
		t.Error("the connection is closed, and its goroutine still waits")
	}
}
