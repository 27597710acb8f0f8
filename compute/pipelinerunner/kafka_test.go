package pipelinerunner_test

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// broker is a fake Kafka cluster with the topics "in" (two partitions) and "out" (one).
type broker struct {
	*kfake.Cluster
	t      *testing.T
	client *kgo.Client
}

func newBroker(t *testing.T, options ...kfake.Opt) *broker {
	cluster, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(1), kfake.SeedTopics(2, "in"), kfake.SeedTopics(1, "out")}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	b := &broker{Cluster: cluster, t: t}
	b.client = b.connect()
	return b
}

func (b *broker) check(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *broker) connect(options ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(b.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableClientMetrics())...)
	b.check(err)
	b.t.Cleanup(c.Close)
	return c
}

func (b *broker) produce(partition int32, values ...string) {
	for _, v := range values {
		b.check(b.client.ProduceSync(b.t.Context(), &kgo.Record{Topic: "in", Partition: partition, Key: []byte("k"), Value: []byte(v)}).FirstErr())
	}
}

func (b *broker) request(q kmsg.Request) kmsg.Response {
	got, err := b.client.Request(b.t.Context(), q)
	b.check(err)
	return got
}

// wantKeys compares the keys of the committed records in the topic "out", up to the last wanted one.
func (b *broker) wantKeys(want ...string) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), time.Minute)
	defer cancel()
	c := b.connect(kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(200*time.Millisecond))
	var got []string
	var errs []kgo.FetchError
	for ctx.Err() == nil && !slices.Contains(got, want[len(want)-1]) {
		fetched := c.PollFetches(ctx)
		fetched.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Key)) })
		errs = append(errs, fetched.Errors()...)
	}
	if !slices.Equal(got, want) {
		b.t.Fatalf("the topic has the keys %v, want %v; the consumer's errors are %v, and the log is %v", got, want, errs, b.rawLog())
	}
}

// rawLog describes the topic "out" with its open and aborted transactions, which tells a row that was never sent from one that was never committed.
func (b *broker) rawLog() (entries []string) {
	ctx, cancel := context.WithTimeout(b.t.Context(), 5*time.Second)
	defer cancel()
	b.connect(kgo.ConsumeTopics("out"), kgo.KeepControlRecords()).PollFetches(ctx).EachRecord(func(r *kgo.Record) {
		entries = append(entries, fmt.Sprintf("epoch %d: %q", r.ProducerEpoch, r.Key)) // the key of a marker ends in 0 for an abort, and in 1 for a commit
	})
	return entries
}

// sourceProgram returns a program that copies the topic "in" to the stream "out".
func (b *broker) sourceProgram(options string) string {
	return fmt.Sprintf(`@App:name('p') CREATE SOURCE k WITH (type = 'kafka', bootstrap.servers = '%s', topic.list = 'in' %s) (v LONG);
INSERT INTO out SELECT v FROM k;`, b.ListenAddrs()[0], options)
}

// sinkProgram returns a program that copies the stream "s" to the topic "out".
func (b *broker) sinkProgram(options string) string {
	return fmt.Sprintf(`@App:name('p') CREATE STREAM s (v LONG, text STRING);
CREATE SINK k WITH (type = 'kafka', bootstrap.servers = '%s', topic = 'out', key = 'v' %s) (v LONG, text STRING); INSERT INTO k SELECT * FROM s;`, b.ListenAddrs()[0], options)
}

// linkSubscription returns the subscription of the Kafka link on a stream, or nil. A link is a connector that copies a topic to
// a pipeline's inbox stream, or its outbox stream to a topic.
func (l *location) linkSubscription(name string) (found *partition.Subscription) {
	l.check(partition.Each(stream.NewLog(l.fabric, name, ""), func(s *partition.Subscription) error {
		if strings.Contains(s.Name, ":kafka:") {
			found = s
		}
		return nil
	}))
	return found
}

// linkRecord returns the stored progress of a link, with its term: the ownership epoch that fences an earlier owner.
func (l *location) linkRecord(name string) partition.Record {
	v := l.fabric.View()
	defer func() { _ = v.Close() }()
	record, err := l.linkSubscription(name).Record(v, partition.Whole())
	l.check(err)
	return record
}

func TestKafkaRecordsAreProcessedExactlyOnce(t *testing.T) {
	t.Parallel()
	b, l := newBroker(t), newNetworkedLocation(t, loopback)
	b.produce(0, `{"v":1}`, `broken`, `{"v":"text"}`, `[{"event":{"v":2}},{"v":3}]`)
	aborting := b.connect(kgo.TransactionalID("other"))
	b.check(aborting.BeginTransaction())
	b.check(aborting.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Value: []byte(`{"v":-1}`)}).FirstErr())
	b.check(aborting.EndTransaction(t.Context(), kgo.TryAbort))
	b.check(b.client.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Key: []byte("removed")}).FirstErr())
	l.deploy(b.sourceProgram(""))
	l.awaitMessages("out", ":1}", ":2}", ":3}")

	l.stop()
	b.produce(1, `{"v":4}`)
	l.start()
	l.awaitMessages("out", ":1}", ":2}", ":3}", ":4}")

	term := value.Object(value.Member{Name: "term", Value: value.String("next")}) // fences the running link, as a handover does
	_, err := l.fabric.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{
		fabric.NewWrite(fabric.UpsertPatch, fabric.PartitionsCollection, l.linkSubscription("p-k-inbox").Key(partition.Whole()), term)}})
	l.check(err)
	b.produce(0, `{"v":5}`)
	l.awaitMessages("out", ":1}", ":2}", ":3}", ":4}", ":5}")
	l.awaitMessages("p-faults", `"offset":1,"partition":0,"text":"broken","topic":"in"`, "the field v")
	if l.dropPipeline(); l.linkSubscription("p-k-inbox") != nil {
		t.Error("the subscription of the source outlives its pipeline")
	}
}

func TestKafkaSourceStartOffsets(t *testing.T) {
	t.Parallel()
	for options, want := range map[string][]string{
		`, optional.configuration = 'auto.offset.reset:latest, max.poll.records:5'`: {"9"},
		`, topic.offsets.map = 'in=0', partition.no.list = '0'`:                     {"2", "3", "9"},
		`, group.id = 'g'`:                      {"3", "9"},
		`, map.attributes = "v = 'trp:offset'"`: {"0", "1", "2", "3"},
	} {
		b, l := newBroker(t), newNetworkedLocation(t, loopback)
		b.produce(0, `{"v":1}`, `{"v":2}`, `{"v":3}`)
		b.request(&kmsg.OffsetCommitRequest{Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: "in", TopicID: b.TopicInfo("in").TopicID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 2}}}}})
		l.deploy(b.sourceProgram(options))
		l.await(func() (any, bool) { return "no offsets", len(l.linkRecord("p-k-inbox").State) > 0 })
		l.stop()
		b.produce(0, `{"v":9}`)
		l.start()
		l.awaitMessages("out", want...)
		l.await(func() (any, bool) {
			offset := b.request(&kmsg.OffsetFetchRequest{Group: "g"}).(*kmsg.OffsetFetchResponse).Topics[0].Partitions
			return offset, !strings.Contains(options, "group.id") || slices.ContainsFunc(offset, func(p kmsg.OffsetFetchResponseTopicPartition) bool { return p.Offset == 4 })
		})
	}
}

func TestKafkaLostOffsets(t *testing.T) {
	t.Parallel()
	for want, lose := range map[string]func(*broker){
		"partition 0 of in has no offset 1, the nearest is 2": func(b *broker) {
			b.produce(0, `{"v":2}`)
			b.request(&kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: "in", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 2}}}}})
		},
		"the topic in was created again": func(b *broker) {
			b.request(&kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("in")}}})
			b.request(&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "in", NumPartitions: 1, ReplicationFactor: 1}}})
			b.client = b.connect()
		},
	} {
		b, l := newBroker(t), newNetworkedLocation(t, loopback)
		b.produce(0, `{"v":1}`)
		l.deploy(b.sourceProgram(""))
		l.awaitMessages("out", "1")
		l.stop()
		lose(b)
		b.produce(0, `{"v":3}`)
		l.start()
		l.awaitStatus(want)
		l.awaitMessages("out", "1")
		l.deploy(b.sourceProgram(", lost.offsets = 'skip'"))
		l.awaitMessages("out", "1", "3")
		l.awaitMessages("p-faults", want)
		l.awaitStatus("")
	}
}

// TestKafkaSinkRepeatsNothing rewinds the stored position, as if the location had crashed after its commit to Kafka. Rows are
// duplicated only if transactions are disabled.
func TestKafkaSinkRepeatsNothing(t *testing.T) {
	t.Parallel()
	for options, want := range map[string][]string{"": {"1", "2", "3"}, ", enable.transactions = 'false'": {"1", "2", "1", "2", "3"}} {
		b, l := newBroker(t), newNetworkedLocation(t, loopback)
		l.deploy(b.sinkProgram(options))
		before := l.linkRecord("p-k-outbox")
		l.publish("s", `{"v":1}`, `{"v":2}`)
		b.wantKeys("1", "2")
		l.stop()
		back := &fabric.PartitionWrite{Key: l.linkSubscription("p-k-outbox").Key(partition.Whole()), Term: l.linkRecord("p-k-outbox").Term, Checkpoint: before.Checkpoint}
		_, err := l.fabric.Commit(t.Context(), fabric.Transaction{Positions: []fabric.PositionWrite{{Stream: "p-k-outbox", Partition: back}}})
		l.check(err)
		l.start()
		l.publish("s", `{"v":3}`)
		b.wantKeys(want...)
	}
}

// TestKafkaRemovedSinkSendsRemainingRows removes a sink while the broker refuses to end its transactions.
func TestKafkaRemovedSinkSendsRemainingRows(t *testing.T) {
	t.Parallel()
	b, l := newBroker(t), newNetworkedLocation(t, loopback)
	var healed atomic.Bool
	b.ControlKey(int16(kmsg.EndTxn), func(q kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		return &kmsg.EndTxnResponse{Version: q.GetVersion(), ErrorCode: 53}, nil, !healed.Load()
	})
	l.deploy(b.sinkProgram(""))
	l.publish("s", `{"v":1}`, `{"v":2}`)
	l.awaitStatus("TRANSACTIONAL_ID_AUTHORIZATION_FAILED")
	l.stop()
	l.deploy(`CREATE STREAM other (v LONG); INSERT INTO out SELECT v FROM other;`)
	healed.Store(true)
	l.start()
	b.wantKeys("1", "2")
	if l.dropPipeline(); l.linkSubscription("p-k-outbox") != nil {
		t.Error("the subscription of the sink outlives its pipeline")
	}
}

func TestKafkaRefusedRowsAreFaults(t *testing.T) {
	t.Parallel()
	b, l := newBroker(t), newNetworkedLocation(t, loopback)
	l.deploy(b.sinkProgram(", partition.no = '{{text}}'"))
	l.publish("s", `{"v":1,"text":"0"}`, `{"v":2,"text":"x"}`, `{"v":3,"text":"7"}`, `{"v":4,"text":"`+strings.Repeat("0", 1_001_000)+`"}`, `{"v":5,"text":"0"}`)
	l.awaitMessages("p-faults", "cannot be the number of a partition", `"v":3`, "MESSAGE_TOO_LARGE")
	b.wantKeys("1", "5")
}

func TestKafkaAddressGuard(t *testing.T) {
	t.Parallel()
	b, l := newBroker(t), newNetworkedLocation(t)
	b.Control(func(kmsg.Request) (kmsg.Response, error, bool) {
		t.Error("a location without functions.networks has reached a private address")
		return nil, nil, false
	})
	l.deploy(b.sourceProgram(""))
	l.awaitStatus("not in functions.networks")
}

func TestKafkaAdvertisedBrokersNeedAGrant(t *testing.T) {
	t.Parallel()
	b, l := newBroker(t, kfake.NumBrokers(2)), newNetworkedLocation(t, loopback)
	b.check(b.MoveTopicPartition("in", 0, 1))
	b.produce(0, `{"v":1}`)
	l.deploy(b.sourceProgram(""))
	l.awaitStatus(b.ListenAddrs()[1] + `", and the program does not: add it to broker.hosts`)
	l.wantMessages("out", "")
	l.deploy(b.sourceProgram(", broker.hosts = '" + b.ListenAddrs()[1] + "'"))
	l.awaitMessages("out", "1")
}

func TestKafkaOutageShowsInTheStatus(t *testing.T) {
	t.Parallel()
	b, l := newBroker(t), newNetworkedLocation(t, loopback)
	b.produce(0, `{"v":1}`)
	l.deploy(b.sourceProgram(""))
	l.awaitMessages("out", "1")
	var healed atomic.Bool
	b.Control(func(kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		return nil, context.Canceled, !healed.Load() // an error closes the connection
	})
	l.awaitStatus("Kafka of k, at fra: ")
	healed.Store(true)
	b.produce(0, `{"v":2}`)
	l.awaitMessages("out", "1", "2")
	l.awaitStatus("")
}

func TestKafkaWithTLSAndSASL(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(nil) // for its certificate
	server.Close()
	const password = "a long password"
	for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
		b := newBroker(t, kfake.TLS(&tls.Config{Certificates: server.TLS.Certificates}), kfake.EnableSASL(), kfake.Superuser(mechanism, "ann", password))
		l := newNetworkedLocation(t, loopback)
		setSecret := func(name, text string) {
			l.check(functions.Of(l.service).SetSecret(t.Context(), l.rootCall(), name, text))
		}
		options := ", security.protocol = 'SASL_SSL', sasl.username = 'ann', sasl.password.secret = 'password', sasl.mechanism = '" + mechanism + "'"
		if _, err := pipelines.Of(l.service).Deploy(t.Context(), l.rootCall(), pipelines.DeployRequest{Name: "p", Text: b.sourceProgram(options), Active: true}); err == nil {
			t.Fatal("a program is deployed without its secret")
		}
		setSecret("password", password)
		if mechanism == "PLAIN" {
			l.deploy(b.sourceProgram(options))
			l.awaitStatus("unknown authority")
		}
		setSecret("ca", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
		options += ", ssl.ca.secret = 'ca'"
		l.deploy(b.sourceProgram(options) + fmt.Sprintf(`CREATE STREAM s (v LONG);
CREATE SINK back WITH (type = 'kafka', bootstrap.servers = '%s', topic = 'in' %s) (v LONG); INSERT INTO back SELECT v FROM s;`, b.ListenAddrs()[0], options))
		l.publish("s", `{"v":1}`)
		l.awaitMessages("out", "1")
	}
}

// TestKafkaStoredOffsets continues from a sample of the stored state.
func TestKafkaStoredOffsets(t *testing.T) {
	t.Parallel()
	b, l := newBroker(t), newNetworkedLocation(t, loopback)
	b.produce(0, `{"v":1}`, `{"v":2}`)
	l.stop()
	l.deploy(b.sourceProgram(", auto.offset.reset = 'latest'"))
	w := &fabric.PartitionWrite{Key: l.linkSubscription("p-k-inbox").Key(partition.Whole()), Term: l.linkRecord("p-k-inbox").Term,
		State: []byte(`{"offsets":{"in":{"partitions":{"0":{"next":1,"epoch":0}}}},"expired":1,"failure":"earlier","failedAt":1}`)}
	_, err := l.fabric.Commit(t.Context(), fabric.Transaction{Positions: []fabric.PositionWrite{{Stream: "p-k-inbox", Partition: w}}})
	l.check(err)
	later := &kgo.Record{Topic: "in", Partition: 1, Timestamp: time.Now().Add(time.Second), Value: []byte(`{"v":3}`)} // the state does not know this partition
	b.check(b.client.ProduceSync(t.Context(), later).FirstErr())
	l.start()
	l.awaitMessages("out", "2", "3")
}

// TestKafkaSourceNoticesOtherCommits stores later offsets under the current term, as another location does that owned the link
// briefly. The source must continue from them.
func TestKafkaSourceNoticesOtherCommits(t *testing.T) {
	t.Parallel()
	b, l := newBroker(t), newNetworkedLocation(t, loopback)
	b.produce(0, `{"v":1}`)
	l.deploy(b.sourceProgram(""))
	l.awaitMessages("out", "1")
	w := &fabric.PartitionWrite{Key: l.linkSubscription("p-k-inbox").Key(partition.Whole()), Term: l.linkRecord("p-k-inbox").Term,
		State: []byte(`{"offsets":{"in":{"partitions":{"0":{"next":2,"epoch":0}}}}}`)}
	_, err := l.fabric.Commit(t.Context(), fabric.Transaction{Positions: []fabric.PositionWrite{{Stream: "p-k-inbox", Partition: w}}})
	l.check(err)
	b.produce(0, `{"v":2}`, `{"v":3}`)
	l.awaitMessages("out", "1", "3")
}
