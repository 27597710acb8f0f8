package pipelinerunner_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
)

func (l *location) hasInputSubscription(streamName string) bool {
	l.t.Helper()
	s, err := partition.Lookup(stream.NewLog(l.fabric, streamName, ""), "pipeline-p")
	l.check(err)
	return s != nil
}

// A crash can end a drop after it has removed the definition, and before it has removed the subscription.
func TestRepeatedDropFinishesAnInterruptedOne(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(`CREATE STREAM s (v STRING); INSERT INTO out SELECT v FROM s;`)
		l.removeDefinition()
		if l.dropPipeline(); l.hasInputSubscription("s") {
			l.t.Error("the subscription is left")
		}
		if err := pipelines.Of(l.service).Drop(l.t.Context(), l.rootCall(), "p"); err == nil || api.AsError(err).Code != api.PipelineNotFound {
			l.t.Errorf("a drop with nothing to remove: %v", err)
		}
	})
}

// An interrupted deployment leaves a subscription on a stream that the stored program does not read.
func TestDropRemovesLeftoversButNoSubscriptionOfAUser(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(`CREATE STREAM s (v STRING); INSERT INTO out SELECT v FROM s;`)
		for name, pipeline := range map[string]string{"former": "p", "users": ""} {
			l.createStream(name)
			spec := api.SubscriptionSpec{Type: "shared", Scope: stream.ScopeGlobal, Pipeline: pipeline}
			_, err := api.StreamsOf(l.service).Subscribe(l.t.Context(), l.rootCall(), name, "pipeline-p", stream.FromLatest, spec)
			l.check(err)
		}
		l.dropPipeline()
		for name, want := range map[string]bool{"s": false, "former": false, "users": true} {
			if got := l.hasInputSubscription(name); got != want {
				l.t.Errorf("%s has the subscription: %t", name, got)
			}
		}
	})
}

func TestRecentSubscriptionOfAnotherLocationIsNoLeftover(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		subscribedAt := clock.Stamp{Time: clock.TimeOf(time.Now().Add(-time.Hour).UnixMilli()), Origin: 2}
		l.fabric.SetWatermark(subscribedAt.Time) // as in a cut that began then
		deploying := func(grace time.Duration) bool {
			return pipelinerunner.MayBeDeployingElsewhere(l.fabric, subscribedAt, grace)
		}
		if !deploying(pipelinerunner.ReplacementGrace) {
			l.t.Error("a leftover, although the definition may not have arrived")
		}
		l.fabric.SetWatermark(clock.TimeOf(subscribedAt.Time.Millis() + time.Minute.Milliseconds()))
		if deploying(pipelinerunner.ReplacementGrace) || !deploying(pipelinerunner.RemovalGrace) {
			l.t.Error("after a minute it must be replaced, but not removed")
		}
		if l.advance(2 * time.Second); deploying(pipelinerunner.RemovalGrace) {
			l.t.Error("no leftover, although the commits of an hour have arrived")
		}
	})
}

// removeDefinition does the first half of a drop.
func (l *location) removeDefinition() {
	d, err := pipelinerunner.Find(l.fabric, "p")
	l.check(err)
	_, err = l.fabric.Commit(l.t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Remove, pipelinerunner.Collection, d.Key(), parse("null"))}})
	l.check(err)
}

func TestLeftoversGoWithoutADrop(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		const program = `CREATE STREAM s (v STRING); INSERT INTO out SELECT count() AS n FROM s;`
		for range 2 {
			l.deploy(program)
			l.publish("s", `{"v":"a"}`)
			l.advance(5 * time.Second)
			l.removeDefinition()
			l.advance(time.Second)
		}
		l.wantMessages("out", `{"n":1} {"n":1}`)
		l.deploy(otherInput)
		time.Sleep(41 * time.Minute)
		synctest.Wait()
		if l.hasInputSubscription("s") || !l.hasInputSubscription("other") {
			l.t.Error("want only the subscription of the current input")
		}
	})
}
