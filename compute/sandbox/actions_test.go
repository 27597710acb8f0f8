package sandbox_test

import (
	"errors"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/sandbox"
)

// waitingHost is a callback that runs whenever an action (a non-transactional function) waits, for example for a timer.
type waitingHost func()

func (waitingHost) Alive() {}

func (wait waitingHost) Ask(method string, _ []byte) []byte {
	if method == quickjs.AskWait {
		wait()
	}
	return nil
}

func TestWaitingActionsHoldNoSlot(t *testing.T) {
	t.Parallel()
	const count = sandbox.MaxCallsPerTenant + 2
	p, action := newProcess(t), jsFunction("action", `export default () => new Promise(resolve => setTimeout(resolve, 1, 'woken'))`)
	action.Action = true
	var waiting, calls sync.WaitGroup
	waiting.Add(count)
	for range count {
		calls.Go(func() {
			arrive := sync.OnceFunc(waiting.Done)
			defer arrive()
			r, err := p.Run(t.Context(), action, []byte(`{}`), waitingHost(func() { arrive(); waiting.Wait() }))
			if err != nil || string(r.Value) != `"woken"` {
				t.Errorf("%s, %v", r.Value, err)
			}
		})
	}
	calls.Wait()
}

func TestActionSurvivesStuckCodeOfOthers(t *testing.T) {
	t.Parallel()
	p, action := newProcess(t), jsFunction("action", `export default () => new Promise(resolve => setTimeout(resolve, 1))`)
	action.Action, action.Tenant = true, "ada"
	for _, c := range []struct {
		stuck string
		want  error
	}{{"kim", nil}, {"ada", sandbox.ErrLost}} {
		if _, err := p.Run(t.Context(), action, []byte(`{}`), waitingHost(func() { p.KillProcessesOf(c.stuck) })); !errors.Is(err, c.want) {
			t.Errorf("beside stuck code of %s: %v, want %v", c.stuck, err, c.want)
		}
	}
}
