package pipelinerunner_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/stream"
)

// Await implements api.Planet. A single location has no replicas to wait for.
func (l *location) Await(context.Context, string, string, replication.Want) error { return nil }

// restartWith restarts the pipeline runner with a wrapped database.
func (l *location) restartWith(wrap func(compute.Database) compute.Database) {
	l.stop()
	ctx, cancel := context.WithCancel(context.Background())
	environment := functions.RunnerEnv(l.service, "demo", api.SystemFabric, l.fabric, l.streams)
	environment.DB = wrap(environment.DB)
	var runner sync.WaitGroup
	runner.Go(func() { pipelines.Of(l.service).Run(ctx, environment) })
	l.stop = func() { cancel(); runner.Wait() }
}

const withoutSink = `CREATE STREAM s (v LONG); INSERT INTO out SELECT v FROM s;`

// stalledSinkProgram returns the source text (program) of a pipeline p with a Kafka sink k. Its rows wait in the stream
// p-k-outbox, and linkSubscription finds the sink's subscription to that stream. The sink never dials, because its CA secret is
// not a certificate, so it can run in virtual time.
func (l *location) stalledSinkProgram() string {
	l.check(functions.Of(l.service).SetSecret(l.t.Context(), l.rootCall(), "ca", "not a certificate"))
	return `@App:name('p') CREATE STREAM s (v LONG);
CREATE SINK k WITH (type = 'kafka', bootstrap.servers = 'kafka.invalid:1', topic = 'out', security.protocol = 'SSL', ssl.ca.secret = 'ca') (v LONG);
INSERT INTO k SELECT v FROM s;`
}

func (l *location) wantRefusal(program, want string) {
	l.t.Helper()
	_, err := pipelines.Of(l.service).Deploy(l.t.Context(), l.rootCall(), pipelines.DeployRequest{Name: "p", Text: program, Active: true})
	if err == nil || !strings.Contains(err.Error(), want) {
		l.t.Fatalf("the deployment gives %v, want %s", err, want)
	}
}

// A sink that is removed from its program keeps its subscription, because another location may be deploying it again concurrently.
func TestKafkaRetiredSinkKeepsItsPosition(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(l.stalledSinkProgram())
		first := l.linkSubscription("p-k-outbox").ID
		l.deploy(withoutSink)
		l.advance(2 * time.Minute)
		l.awaitStatus("")
		if l.deploy(l.stalledSinkProgram()); l.linkSubscription("p-k-outbox").ID != first {
			l.t.Error("the retirement has removed the subscription")
		}
	})
}

// TestKafkaLateSubscriptionSkipsNoRow removes the subscription of a sink, as a concurrent deployment does when it fails.
func TestKafkaLateSubscriptionSkipsNoRow(t *testing.T) {
	t.Parallel()
	b, l := newBroker(t), newNetworkedLocation(t, loopback)
	l.stop()
	l.deploy(b.sinkProgram(""))
	l.check(functions.RunnerEnv(l.service, "demo", api.SystemFabric, l.fabric, l.streams).DB.Unsubscribe(t.Context(), "p-k-outbox", l.linkSubscription("p-k-outbox").Name))
	l.start()
	l.publish("s", `{"v":1}`)
	l.awaitMessages("p-k-outbox", "1")
	l.awaitStatus("deploy the pipeline again")
	l.deploy(b.sinkProgram(""))
	l.publish("s", `{"v":2}`)
	b.wantKeys("1", "2")
}

// A drop removes the position of a sink, whose stream still holds the rows that were sent.
func TestKafkaRevivedPipelineRepeatsNoRow(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(l.stalledSinkProgram())
		l.publish("s", `{"v":1}`)
		l.advance(time.Second)
		l.dropAndRevive()
		l.resume()
		l.publish("s", `{"v":2}`)
		l.advance(10 * time.Second)
		db := functions.RunnerEnv(l.service, "demo", api.SystemFabric, l.fabric, l.streams).DB
		if n, err := db.Backlog(l.t.Context(), "p-k-outbox", l.linkSubscription("p-k-outbox").Name); err != nil || n != 1 {
			l.t.Errorf("%d rows wait for the sink, want 1: %v", n, err)
		}
	})
}

// The stored definition of a pipeline keeps at most 32 of its earlier programs. A deployment is refused if it would discard the
// one that declares a sink with unsent rows.
func TestKafkaDeployRefusesToForgetSinkWithUnsentRows(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(l.stalledSinkProgram())
		l.publish("s", `{"v":1}`)
		l.advance(time.Second)
		l.stop()
		for i := range 32 {
			l.deploy(withoutSink + strings.Repeat(" ", i+1))
		}
		l.wantRefusal(withoutSink, "drop the stream p-k-outbox")
		l.check(api.StreamsOf(l.service).Drop(l.t.Context(), l.rootCall(), "p-k-outbox"))
		l.deploy(withoutSink)
	})
}

func TestKafkaFailedDeploymentLeavesNoSubscription(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.createStream("s")
		_, err := api.StreamsOf(l.service).Subscribe(l.t.Context(), l.rootCall(), "s", "pipeline-p", stream.FromLatest, api.SubscriptionSpec{Type: "shared"})
		l.check(err)
		if l.wantRefusal(l.stalledSinkProgram(), "remove it first"); l.linkSubscription("p-k-outbox") != nil {
			l.t.Error("the sink has a subscription and no pipeline")
		}
	})
}

// TestKafkaStartRemovesObsoleteSubscriptions leaves a subscription without a definition, as a crash during a deployment does.
func TestKafkaStartRemovesObsoleteSubscriptions(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		restart := func(after time.Duration, kept bool) {
			l.t.Helper()
			l.stop()
			time.Sleep(after)
			synctest.Wait()
			l.advance(time.Second)
			l.start()
			if l.advance(time.Second); (l.linkSubscription("p-k-outbox") != nil) != kept {
				l.t.Fatalf("the subscription is kept: %v", !kept)
			}
		}
		l.deploy(l.stalledSinkProgram())
		restart(time.Hour, true)
		l.dropPipeline()
		l.deploy(l.stalledSinkProgram())
		l.removeDefinition()
		restart(0, true) // the deployment may still be running
		restart(time.Hour, false)
	})
}

// Rows that expire before they are sent are reported in p-faults, the pipeline's dead-letter stream.
func TestKafkaExpiredRowsAreAFault(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		_, err := api.StreamsOf(l.service).Create(l.t.Context(), l.rootCall(), api.StreamInfo{Name: "p-k-outbox", Retention: time.Minute})
		l.check(err)
		l.deploy(l.stalledSinkProgram())
		l.publish("s", `{"v":1}`, `{"v":2}`)
		l.advance(3 * time.Minute)
		l.wantMessages("p-k-outbox", "")
		l.awaitMessages("p-faults", `"expired":2`)
	})
}

// isolatedDB is the database of a location that cannot reach any other until healed is set.
type isolatedDB struct {
	compute.Database
	healed *atomic.Bool
}

func (c isolatedDB) AwaitSecondCopy(context.Context, clock.Vector) error {
	if c.healed.Load() {
		return nil
	}
	return context.DeadlineExceeded
}

func TestKafkaSinkWaitsForASecondCopy(t *testing.T) {
	t.Parallel()
	b, l := newBroker(t), newNetworkedLocation(t, loopback)
	var healed atomic.Bool
	l.restartWith(func(db compute.Database) compute.Database { return isolatedDB{db, &healed} })
	l.deploy(b.sinkProgram(""))
	l.publish("s", `{"v":1}`)
	l.awaitStatus("second location")
	if n := b.PartitionInfo("out", 0).HighWatermark; n > 0 {
		t.Fatalf("the topic has %d records that an eviction could discard", n)
	}
	healed.Store(true)
	b.wantKeys("1")
	healed.Store(false)
	l.deploy(b.sinkProgram(", durability = 'local'"))
	l.publish("s", `{"v":2}`)
	b.wantKeys("1", "2")
}

// TestKafkaSinkReportsDiscardedSteps stores in Kafka the checkpoint of a row that the fabric lacks, as after a restore of all
// locations. The sink must report possible duplicates once, and continue.
func TestKafkaSinkReportsDiscardedSteps(t *testing.T) {
	t.Parallel()
	b, l := newBroker(t), newNetworkedLocation(t, loopback)
	l.stop()
	l.deploy(b.sinkProgram(""))
	lost := clock.Stamp{Origin: 2, Time: l.fabric.Seen().At(1)}
	l.fabric.SetWatermark(lost.Time)
	b.request(&kmsg.OffsetCommitRequest{Group: "selvedge.demo._system.p." + l.linkSubscription("p-k-outbox").ID, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: "out", TopicID: b.TopicInfo("out").TopicID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1, Metadata: new(fmt.Sprintf("%s-0", lost))}}}}})
	l.start()
	l.publish("s", `{"v":1}`)
	l.awaitMessages("p-faults", "may get them again")
	l.stop()
	l.start()
	l.publish("s", `{"v":2}`)
	b.wantKeys("1", "2")
	l.publish("s", `{"v":3}`) // a second fault would be committed before this row is sent
	b.wantKeys("1", "2", "3")
	l.awaitMessages("p-faults", "may get them again")
}
