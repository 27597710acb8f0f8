package pipelinerunner

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
)

// TestRetirementSparesALaterDeployment retires the sinks of a run whose definition was replaced, before the supervisor stops that run.
func TestRetirementSparesALaterDeployment(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFabric(t)
		running := Definition{Name: "p", Text: programWithoutSink, formerSinks: "query/a"}
		next := Definition{Name: "p", Text: programWithoutSink, formerSinks: "query/a,query/b", DeployedAt: 1}
		errEnsure := reserved.Ensure(t.Context(), f, Collection)
		_, err := f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, Collection, "p", next.Document())}})
		if err := errors.Join(errEnsure, err); err != nil {
			t.Fatal(err)
		}
		f.SetWatermark(clock.TimeOf(time.Now().UnixMilli()))
		r := pipelineRun{Config: &Config{Env: compute.Env{Fabric: f, DB: failingBacklog{}, Clock: env.RealClock()}}, program: newProgram(t, &running)}
		go r.retireFormerSinks(t.Context())
		time.Sleep(retireInterval + time.Second)
		if got, err := Find(f, "p"); err != nil || *got != next {
			t.Errorf("got %+v, %v; want %+v", got, err, next)
		}
	})
}
