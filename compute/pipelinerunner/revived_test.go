package pipelinerunner_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/catalog"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// dropAndRevive drops the pipeline p and stores its definition again. A merge gives that result if another location changes the
// definition later than a drop by an older release, without having seen it.
func (l *location) dropAndRevive() {
	l.t.Helper()
	d, err := pipelinerunner.Find(l.fabric, "p")
	l.check(err)
	entry, _, err := l.fabric.Get(l.t.Context(), pipelinerunner.Collection, catalog.EntryKey("p"))
	l.check(err)
	l.dropPipeline()
	l.advance(10 * time.Second)
	unchanged := fabric.NewWrite(fabric.Replace, pipelinerunner.Collection, catalog.EntryKey("p"), parse(string(entry.Text))) // that release records no removal
	_, err = l.fabric.Commit(l.t.Context(), fabric.Transaction{Writes: []fabric.Write{unchanged, fabric.NewWrite(fabric.Insert, pipelinerunner.Collection, "p", d.Document())}})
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
		if got := l.info().BlockedReason; !strings.Contains(got, "resume or deploy the pipeline") {
			t.Errorf("the pipeline waits because %q", got)
		}
		l.publish("s", `{"v":"skipped"}`)
		l.advance(time.Second)
		info, err := pipelines.Of(l.service).Resume(l.t.Context(), l.rootCall(), "p")
		if err != nil || !strings.Contains(strings.Join(info.Warnings, " "), "skips the messages") {
			t.Errorf("the warnings are %q, %v", info.Warnings, err)
		}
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

// pauseAfterSubscribing is a context that holds up its request once, as soon as the pipeline p has a subscription of the stream s.
type pauseAfterSubscribing struct {
	context.Context
	fabric *fabric.Fabric
	paused atomic.Bool
}

func (c *pauseAfterSubscribing) Done() <-chan struct{} {
	s, _ := partition.Lookup(stream.NewLog(c.fabric, "s", ""), pipelinerunner.SubscriptionPrefix+"p")
	if s != nil && !c.paused.Swap(true) {
		_ = env.Sleep(c.Context, env.RealClock(), 20*time.Second)
	}
	return c.Context.Done()
}

// The pipeline runs as soon as its input has a subscription, even if the last commit of the request comes late or never.
func TestSlowRestartRepeatsNoSinkCall(t *testing.T) {
	t.Parallel()
	for _, verb := range []string{"resume", "deploy"} {
		t.Run(verb, func(t *testing.T) {
			t.Parallel()
			atLocation(t, func(l *location) {
				l.createStream("done")
				l.saveQuery("add", `INSERT {v: @v} INTO done`)
				l.deploy(querySink)
				l.publish("s", `{"v":"a"}`)
				l.advance(10 * time.Second)
				l.dropAndRevive()
				ctx, verbs := &pauseAfterSubscribing{Context: l.t.Context(), fabric: l.fabric}, pipelines.Of(l.service)
				var err error
				if verb == "resume" {
					_, err = verbs.Resume(ctx, l.rootCall(), "p")
				} else {
					_, err = verbs.Deploy(ctx, l.rootCall(), pipelines.DeployRequest{Name: "p", Text: querySink, Active: true})
				}
				if err != nil || !ctx.paused.Load() {
					l.t.Fatalf("the request gives %v; it has paused: %t", err, ctx.paused.Load())
				}
				l.publish("s", `{"v":"b"}`)
				l.advance(20 * time.Second)
				l.wantMessages("done", `{"v":"a"} {"v":"b"}`)
			})
		})
	}
}

// The subscription of the first input holds the positions in all inputs.
func TestRestartRepeatsNoOutputOfOtherInputs(t *testing.T) {
	t.Parallel()
	const program = `CREATE STREAM s (v STRING); CREATE STREAM second (v STRING); INSERT INTO out SELECT v FROM s; INSERT INTO out SELECT v FROM second;`
	dropInput := func(l *location) { l.check(api.StreamsOf(l.service).Drop(l.t.Context(), l.rootCall(), "s")) }
	for loss, lose := range map[string]func(*location){"revived": (*location).dropAndRevive, "input dropped": dropInput} {
		for verb, start := range map[string]func(*location){"resume": (*location).resume, "deploy": func(l *location) { l.deploy(program) }} {
			t.Run(loss+"/"+verb, func(t *testing.T) {
				t.Parallel()
				atLocation(t, func(l *location) {
					l.deploy(program)
					l.publish("second", `{"v":"a"}`)
					l.advance(10 * time.Second)
					lose(l)
					start(l)
					l.publish("second", `{"v":"b"}`)
					l.advance(20 * time.Second)
					l.wantMessages("out", `{"v":"a"} {"v":"b"}`)
				})
			})
		}
	}
}

// The message b waits in the second input while the pipeline has no position.
func TestRestartSkipsNoMessageSilently(t *testing.T) {
	t.Parallel()
	for position, want := range map[string]struct {
		output string
		warned bool
	}{"Earliest": {`{"v":"b"} {"v":"c"}`, false}, "Latest": {`{"v":"c"}`, true}} {
		t.Run(position, func(t *testing.T) {
			t.Parallel()
			atLocation(t, func(l *location) {
				l.deploy(`CREATE SOURCE s WITH (subscription.initial.position = 'Latest') (v STRING);
					CREATE SOURCE second WITH (subscription.initial.position = '` + position + `') (v STRING);
					INSERT INTO out SELECT v FROM s; INSERT INTO out SELECT v FROM second;`)
				l.check(api.StreamsOf(l.service).Drop(l.t.Context(), l.rootCall(), "s"))
				l.advance(10 * time.Second)
				l.publish("second", `{"v":"b"}`)
				l.advance(time.Second)
				info, err := pipelines.Of(l.service).Resume(l.t.Context(), l.rootCall(), "p")
				l.check(err)
				if warned := strings.Contains(strings.Join(info.Warnings, " "), "skips the messages"); warned != want.warned {
					t.Errorf("warnings %q; want one about skipped messages: %t", info.Warnings, want.warned)
				}
				l.publish("second", `{"v":"c"}`)
				l.advance(20 * time.Second)
				l.wantMessages("out", want.output)
			})
		})
	}
}
