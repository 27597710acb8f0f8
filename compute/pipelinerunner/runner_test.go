package pipelinerunner_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
)

// TestWindowsCloseWithoutMessages lets only time pass after the last message of a window.
func TestWindowsCloseWithoutMessages(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(`CREATE STREAM s (x LONG); INSERT INTO out SELECT sum(x) AS sum FROM s WINDOW TUMBLING_TIME(1 min);`)
		l.publish("s", `{"x":1}`, `{"x":2}`)
		l.advance(59 * time.Second) // virtual time starts at a full minute
		l.wantMessages("out", "")
		l.advance(5 * time.Second)
		l.wantMessages("out", `{"sum":3}`)
	})
}

// TestRestartsKeepAggregates repeatedly restarts the runner while it processes messages of two streams. Each message is counted once.
func TestRestartsKeepAggregates(t *testing.T) {
	t.Parallel()
	const restarts = 20
	for _, placement := range []string{"origin", "key", "one", "everywhere"} {
		t.Run(placement, func(t *testing.T) {
			t.Parallel()
			atLocation(t, func(l *location) {
				l.deploy(fmt.Sprintf(`@App:placement('%s') CREATE STREAM a (x LONG); CREATE STREAM b (x LONG); CREATE STREAM %s out (n LONG);
					INSERT INTO both SELECT x FROM a; INSERT INTO both SELECT x FROM b; INSERT INTO out SELECT count() AS n FROM both;`,
					placement, map[bool]string{true: "LOCAL"}[placement == "everywhere"]))
				var want []string
				for i := range restarts {
					l.publish("a", `{"x":1}`)
					l.publish("b", `{"x":1}`)
					l.advance(time.Duration(i) * time.Microsecond)
					l.stop()
					l.start()
					want = append(want, fmt.Sprintf(`{"n":%d} {"n":%d}`, 2*i+1, 2*i+2))
				}
				l.advance(5 * time.Second)
				l.wantMessages("out", strings.Join(want, " "))
				if info := l.info(); info.Counts.Events != 2*restarts || info.Backlog != 0 || info.BlockedReason != "" {
					l.t.Errorf("counts %+v, backlog %d, waits %q", info.Counts, info.Backlog, info.BlockedReason)
				}
			})
		})
	}
}

// TestPipelinesWaitForTheirOutput drops the stream that a pipeline writes. The pipeline says why it waits, and loses no message.
func TestPipelinesWaitForTheirOutput(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(`CREATE STREAM s (x LONG); INSERT INTO out SELECT x FROM s;`)
		l.check(api.StreamsOf(l.service).Drop(l.t.Context(), l.rootCall(), "out"))
		l.publish("s", `{"x":1}`)
		l.advance(time.Minute)
		if info := l.info(); !strings.Contains(info.BlockedReason, "out") || info.Backlog != 1 {
			l.t.Errorf("backlog %d, waits %q", info.Backlog, info.BlockedReason)
		}
		l.createStream("out")
		l.advance(3 * time.Second)
		l.wantMessages("out", `{"x":1}`)
		if blockedReason := l.info().BlockedReason; blockedReason != "" {
			l.t.Errorf("it still waits: %s", blockedReason)
		}
	})
}

// Dropping a pipeline removes its local state.
func TestDroppedPipelinesLeaveNothing(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(`@App:placement('everywhere') CREATE STREAM s (x LONG); CREATE STREAM LOCAL out (x LONG); INSERT INTO out SELECT x FROM s;`)
		l.publish("s", `{"x":1}`)
		l.advance(time.Second)
		if l.countDocuments(reserved.PipelineStates) != 1 {
			l.t.Fatal("the pipeline has stored no state")
		}
		l.dropPipeline()
		l.advance(time.Second)
		if n := l.countDocuments(reserved.PipelineStates); n != 0 {
			l.t.Errorf("%d states are left", n)
		}
	})
}

// querySink is a pipeline whose sink calls the saved query "add" for each row. The pipeline commits these calls to its outbox
// stream, and a sender reads them from there through a subscription.
const querySink = `CREATE STREAM s (v STRING); CREATE SINK q WITH (type = 'query-worker', query.worker.name = 'add') (v STRING); INSERT INTO q SELECT v FROM s;`

// outboxSubscriptions counts the subscriptions of the outbox of the pipeline p.
func (l *location) outboxSubscriptions() int {
	l.t.Helper()
	list, err := api.StreamsOf(l.service).Subscriptions(l.t.Context(), l.rootCall(), "p"+pipelinerunner.OutboxSuffix)
	l.check(err)
	return len(list)
}

// TestStoppedPipelinesLeaveNoOutboxSubscription drops a stopped pipeline. A subscription that stayed would keep the messages of the outbox forever.
func TestStoppedPipelinesLeaveNoOutboxSubscription(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(querySink)
		l.advance(10 * time.Second)
		_, err := pipelines.Of(l.service).Deploy(l.t.Context(), l.rootCall(), pipelines.DeployRequest{Name: "p", Text: querySink})
		l.check(err)
		l.advance(time.Second)
		if l.outboxSubscriptions() != 1 {
			l.t.Fatal("the stopped pipeline has no outbox subscription")
		}
		l.dropPipeline()
		l.advance(10 * time.Second)
		if n := l.outboxSubscriptions(); n != 0 {
			l.t.Errorf("%d subscriptions are left", n)
		}
	})
}

// Unsubscribe succeeds even if a user's collection has the outbox's name. Otherwise the supervisor would retry the cleanup forever.
func TestCleanupEndsWithoutAnOutbox(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		const name = "p" + pipelinerunner.OutboxSuffix
		l.createCollection(api.CollectionRequest{Name: name})
		l.check(functions.RunnerEnv(l.service, "demo", api.SystemFabric, l.fabric, l.streams).DB.Unsubscribe(l.t.Context(), name, "pipeline-p:id"))
	})
}

// TestFormerSinksAreRetired removes a sink from a program while the outbox has a row for it. The sink gets the row, and then
// the outbox subscription is removed.
func TestFormerSinksAreRetired(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.createStream("done")
		l.saveQuery("add", `INSERT {v: @v} INTO done`)
		l.deploy(querySink)
		l.publish("s", `{"v":"a"}`)
		l.advance(10 * time.Second)
		l.stop()
		l.publish("p"+pipelinerunner.OutboxSuffix, `{"worker":"add","parameters":{"v":"b"}}`)
		l.deploy(`CREATE STREAM s (v STRING); INSERT INTO out SELECT v FROM s;`)
		l.start()
		l.advance(10 * time.Second)
		l.wantMessages("done", `{"v":"a"} {"v":"b"}`)
		if l.outboxSubscriptions() != 1 {
			l.t.Fatal("the outbox has no subscription")
		}
		l.advance(3 * time.Minute)
		if d, err := pipelinerunner.Find(l.fabric, "p"); err != nil || d.HasOutbox() || l.outboxSubscriptions() != 0 {
			l.t.Errorf("the pipeline still has an outbox: %+v, %v", d, err)
		}
	})
}

func TestOutboxOfFormerSinksCanBeDroppedQuietly(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.saveQuery("add", `RETURN @v`)
		l.deploy(querySink)
		l.stop()
		l.deploy(`CREATE STREAM s (v STRING); INSERT INTO out SELECT v FROM s;`)
		_, err := l.service.DropCollection(l.t.Context(), l.rootCall(), "p"+pipelinerunner.OutboxSuffix)
		l.check(err)
		var warnings strings.Builder
		l.log = slog.New(slog.NewTextHandler(&warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
		l.start()
		l.advance(90 * time.Second)
		l.stop()
		if warnings.Len() > 0 {
			l.t.Error(warnings.String())
		}
	})
}

// A cut can begin at any moment, so with several locations a background write could override a drop or a deployment that it has not
// received. Only the deployment of another program retires former sinks there, and only once they have all their rows.
func TestOnlyDeploymentsRetireFormerSinksAmongSeveralLocations(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		program := `CREATE STREAM s (v STRING); INSERT INTO out SELECT v FROM s;`
		definition := func() (*pipelinerunner.Definition, string) {
			d, revision, err := pipelinerunner.FindRevision(l.fabric, "p")
			l.check(err)
			return d, revision
		}
		needsQuery := func(d *pipelinerunner.Definition) bool {
			return pipelinerunner.Retirement{Fabric: l.fabric, Now: time.Now().UnixMilli()}.NeedsQuery(d, "add")
		}
		deploy := func(suffix string, keepsSink bool, when string) {
			l.t.Helper()
			program += suffix
			l.deploy(program)
			if d, _ := definition(); len(d.Grant().Queries) > 0 != keepsSink || needsQuery(d) != keepsSink {
				l.t.Fatalf("after a deployment %s the definition is %+v; want former sinks: %t", when, d, keepsSink)
			}
		}
		l.createStream("done")
		l.saveQuery("add", `INSERT {v: @v} INTO done`)
		l.deploy(querySink)
		l.stop()
		l.publish("p"+pipelinerunner.OutboxSuffix, `{"worker":"add","parameters":{"v":"a"}}`)
		deploy("", true, "that removes the sink")
		l.check(l.fabric.AppendMember(l.t.Context(), member.Change{Kind: member.Join, Origin: 2, Name: "syd", Address: "syd:1"}))
		l.advance(70 * time.Second)
		deploy(" ", true, "with a queued row")

		_, before := definition()
		l.start()
		l.advance(130 * time.Second) // two checks of the run
		l.wantMessages("done", `{"v":"a"}`)
		if d, after := definition(); after != before || l.outboxSubscriptions() != 1 || needsQuery(d) {
			l.t.Fatalf("want the same definition and subscription, and an unused saved query: %+v", d)
		}
		deploy("", true, "of the same program")
		l.advance(70 * time.Second)
		l.check(env.Sleep(l.t.Context(), env.RealClock(), 30*time.Second)) // the watermark stands still, as in a cut
		deploy(" ", true, "during a cut")
		l.advance(70 * time.Second)
		deploy(" ", false, "after the cut")
		l.advance(10 * time.Second)
		l.publish("p"+pipelinerunner.OutboxSuffix, `{"worker":"add","parameters":{"v":"late"}}`) // as from a location that was just cut off
		l.advance(10 * time.Second)
		if faults := l.messages("p-faults"); len(faults) != 1 || !strings.Contains(faults[0], "late") {
			l.t.Errorf("the late row leaves the faults %q", faults)
		}
		l.wantMessages("done", `{"v":"a"}`)
	})
}

// The watermark of an idle fabric with one location stands still too, but no other location can have changed the definition.
func TestFormerSinksAreRetiredInAnIdleFabric(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(querySink)
		l.stop()
		l.deploy(`CREATE STREAM s (v STRING); INSERT INTO out SELECT v FROM s;`)
		l.start()
		for range 5 * 60 {
			if l.fabric.IdleAlone() { // replication then leaves the watermark where it is
				l.check(env.Sleep(l.t.Context(), env.RealClock(), time.Second))
			} else {
				l.advance(time.Second)
			}
		}
		if d, err := pipelinerunner.Find(l.fabric, "p"); err != nil || d.HasOutbox() {
			l.t.Errorf("the pipeline still has an outbox: %+v, %v", d, err)
		}
	})
}

// TestLoopsThroughQuerySinksEnd has a saved query change the collection that its pipeline reads. The loop must end with one
// dead letter in the stream p-faults.
func TestLoopsThroughQuerySinksEnd(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.createCollection(api.CollectionRequest{Name: "counts"})
		l.saveQuery("more", `UPDATE 'a' WITH {n: @n + 1} IN counts`)
		l.deploy(`CREATE SOURCE counts WITH (type = 'database') (n LONG);
			CREATE SINK more WITH (type = 'query-worker', query.worker.name = 'more') (n LONG); INSERT INTO more SELECT n FROM counts;`)
		l.query(`INSERT {_key: "a", n: 0} INTO counts`)
		l.advance(time.Minute)
		if faults := l.messages("p-faults"); len(faults) != 1 || !strings.Contains(faults[0], "form a loop") || !strings.Contains(faults[0], `"n":16`) {
			l.t.Errorf("faults: %v", faults)
		}
	})
}

// TestTriggerFiresWithPlacementEverywhere runs a program that has neither an input nor a subscription.
func TestTriggerFiresWithPlacementEverywhere(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(`@App:placement('everywhere') CREATE TRIGGER tick EVERY 1 min; CREATE STREAM LOCAL out (n LONG); INSERT INTO out SELECT count() AS n FROM tick;`)
		l.advance(90 * time.Second)
		l.wantMessages("out", `{"n":1}`)
	})
}
