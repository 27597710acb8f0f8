package pipelinerunner_test

import (
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
)

// dropAndRevive drops the pipeline p and stores its definition again. A merge gives that result if another location changes the
// definition later than the drop, without having seen it.
func (l *location) dropAndRevive() {
	l.t.Helper()
	d, err := pipelinerunner.Find(l.fabric, "p")
	l.check(err)
	l.dropPipeline()
	l.advance(10 * time.Second)
	_, err = l.fabric.Commit(l.t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, pipelinerunner.Collection, "p", d.Document())}})
	l.check(err)
	l.advance(10 * time.Second)
}

func (l *location) resume() {
	l.t.Helper()
	_, err := pipelines.Of(l.service).Resume(l.t.Context(), l.rootCall(), "p")
	l.check(err)
}

func TestRevivedPipelineSaysHowToRunIt(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(`CREATE STREAM s (v STRING); INSERT INTO out SELECT v FROM s;`)
		l.dropAndRevive()
		if got := l.info().BlockedReason; !strings.Contains(got, "resume the pipeline") {
			t.Errorf("the pipeline waits because %q", got)
		}
		l.resume()
		l.publish("s", `{"v":"a"}`)
		l.advance(10 * time.Second)
		l.wantMessages("out", `{"v":"a"}`)
	})
}

// The drop has removed the position in the outbox, which still holds the calls that were sent.
func TestRevivedPipelineRepeatsNoSinkCall(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*location){"resume": (*location).resume, "deploy": func(l *location) { l.deploy(querySink) }} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			atLocation(t, func(l *location) {
				l.createStream("done")
				l.saveQuery("add", `INSERT {v: @v} INTO done`)
				l.deploy(querySink)
				l.advance(time.Second)
				l.publish("s", `{"v":"a"}`)
				l.advance(10 * time.Second)
				l.dropAndRevive()
				start(l)
				l.publish("s", `{"v":"b"}`)
				l.advance(10 * time.Second)
				l.wantMessages("done", `{"v":"a"} {"v":"b"}`)
			})
		})
	}
}

// Dropping the input removes only its own subscription, so the rows in the outbox are still due.
func TestResumeAfterDropOfInputSendsQueuedCalls(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.createStream("done")
		l.saveQuery("add", `INSERT {v: @v} INTO done`)
		l.stop()
		l.deploy(querySink)
		l.publish("p"+pipelinerunner.OutboxSuffix, `{"worker":"add","parameters":{"v":"a"}}`)
		l.check(api.StreamsOf(l.service).Drop(l.t.Context(), l.rootCall(), "s"))
		l.advance(time.Second)
		l.resume()
		l.start()
		l.advance(10 * time.Second)
		l.wantMessages("done", `{"v":"a"}`)
	})
}
