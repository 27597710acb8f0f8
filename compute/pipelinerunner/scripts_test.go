package pipelinerunner_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/sandbox"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// slowSandbox takes a second to return its first argument, and loses its process during the second call.
type slowSandbox struct {
	program.Runner
	calls atomic.Int32
}

func (s *slowSandbox) Run(ctx context.Context, _ *sandbox.Function, event []byte, _ quickjs.Host) (quickjs.Result, error) {
	if s.calls.Add(1) == 2 {
		return quickjs.Result{}, sandbox.ErrLost
	}
	return quickjs.Result{Value: []byte(value.Lazy(event).Items()[0].String())}, env.Sleep(ctx, env.RealClock(), time.Second)
}

// If the sandbox process dies during a JavaScript call, the call is retried and its event does not become a fault (dead letter).
func TestScriptCallIsRetriedAfterSandboxLoss(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.stop()
		// An active deployment would compile the real engine to check the function, which takes seconds.
		_, err := pipelines.Of(l.service).Deploy(l.t.Context(), l.rootCall(), pipelines.DeployRequest{Name: "p",
			Text: `define function same[javascript] return string { return data[0] }; CREATE STREAM s (v STRING); INSERT INTO out SELECT same(v) AS v FROM s;`})
		l.check(err)
		_, err = l.fabric.Commit(l.t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Update, pipelinerunner.Collection, "p", parse(`{"stopped":false}`))}})
		l.check(err)
		ctx, cancel := context.WithCancel(l.t.Context())
		environment, slow := functions.RunnerEnv(l.service, "demo", api.SystemFabric, l.fabric, l.streams), &slowSandbox{}
		environment.Sandbox = slow
		var runner sync.WaitGroup
		runner.Go(func() { pipelines.Of(l.service).Run(ctx, environment) })
		l.stop = func() { cancel(); runner.Wait() }
		l.publish("s", `{"v":"a"}`, `{"v":"b"}`, `{"v":"c"}`)
		l.advance(time.Minute)
		l.wantMessages("out", `{"v":"a"} {"v":"b"} {"v":"c"}`)
		if l.wantMessages("p-faults", ""); slow.calls.Load() != 4 {
			l.t.Errorf("%d calls: a slow call should end its step, so that only the lost one is repeated", slow.calls.Load())
		}
	})
}
