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

// A definition lists the sinks that deployments have removed until their queued rows are sent. A run whose definition was
// replaced, and which the supervisor has not stopped yet, must not clear that list in the new definition.
func TestStaleRunKeepsFormerSinksOfNewDefinition(t *testing.T) {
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
		go r.retireWhileAlone(t.Context())
		time.Sleep(retireInterval + time.Second)
		if got, err := Find(f, "p"); err != nil || *got != next {
			t.Errorf("got %+v, %v; want %+v", got, err, next)
		}
	})
}
