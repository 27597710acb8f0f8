package pipelinerunner_test

import (
	"context"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/selvedge-db/selvedge/api/functions"
)

// The client refuses the larger row alone. The broker refuses the smaller one together with its batch.
func TestKafkaRefusedRowRepeatsNoOther(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1_001_000, 30_000} {
		b, l := newBroker(t, kfake.BrokerConfigs(map[string]string{"message.max.bytes": "20000"})), newNetworkedLocation(t, loopback)
		l.deploy(b.sinkProgram(", enable.transactions = 'false', compression.type = 'none'"))
		var rows, keys []string
		for i := range 100 {
			if rows, keys = append(rows, fmt.Sprintf(`{"v":%d}`, i)), append(keys, strconv.Itoa(i)); i == 50 {
				rows = append(rows, `{"v":-1,"text":"`+strings.Repeat("x", size)+`"}`)
			}
		}
		l.publish("s", rows...)
		l.awaitMessages("p-faults", "MESSAGE_TOO_LARGE")
		l.publish("s", `{"v":100}`)
		b.wantKeys(append(keys, "100")...)
	}
}

func TestKafkaMissingPartitionWithoutTransactions(t *testing.T) {
	t.Parallel()
	b, l := newBroker(t), newNetworkedLocation(t, loopback)
	l.deploy(b.sinkProgram(", enable.transactions = 'false', partition.no = '{{text}}'"))
	l.publish("s", `{"v":1,"text":"0"}`, `{"v":2,"text":"x"}`, `{"v":3,"text":"7"}`, `{"v":4,"text":"0"}`)
	l.awaitMessages("p-faults", `"v":2`, `"v":3`)
	b.wantKeys("1", "4")
}

func TestKafkaSinkSetsCompressionHeadersAndTime(t *testing.T) {
	t.Parallel()
	for code, name := range []string{"none", "gzip", "snappy", "lz4", "ZSTD"} {
		b, l := newBroker(t), newNetworkedLocation(t, loopback)
		l.deploy(b.sinkProgram(", headers = 'Kind: order, n: #{{v}}', event.time = 'v', compression.type = '" + name + "'"))
		l.publish("s", `{"v":-1}`, `{"v":1700000000000,"text":"`+strings.Repeat("x", 2000)+`"}`)
		l.awaitMessages("p-faults", "cannot be the timestamp")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		fetched := b.connect(kgo.ConsumeTopics("out")).PollFetches(ctx)
		cancel()
		b.check(fetched.Err())
		r := fetched.Records()[0]
		if headers := fmt.Sprintf("%s", r.Headers[1:]); int(r.Attrs.CompressionType()) != code || r.Timestamp.UnixMilli() != 1700000000000 || headers != "[{Kind order} {n #1700000000000}]" {
			t.Errorf("%s: the compression is %d, the time %v, and the headers are %s", name, r.Attrs.CompressionType(), r.Timestamp, headers)
		}
	}
}

func TestKafkaSourceReadsHeaders(t *testing.T) {
	t.Parallel()
	b, l := newBroker(t), newNetworkedLocation(t, loopback)
	headers := []kgo.RecordHeader{{Key: "N", Value: []byte("1")}, {Key: "N", Value: []byte("2")}, {Key: "b", Value: []byte{255}}, {Key: "c"}}
	b.check(b.client.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Value: []byte("{}"), Headers: headers}).FirstErr())
	b.produce(0, "{}")
	l.deploy(strings.Replace(b.sourceProgram(`, map.attributes = "h = 'trp:headers', v = 'trp:header.N'"`), "v LONG", "h OBJECT, v LONG", 1))
	l.awaitMessages("p-k-inbox", `{"h":{"N":"2","b":"/w==","c":null},"v":2}`, `{"h":{},"v":null}`)
}

func TestKafkaAvroWaitsForItsRegistry(t *testing.T) {
	t.Parallel()
	const password, header = "a long password", "\x00\x00\x00\x00"
	replies := map[string]string{
		"/schemas/ids/1":             `{"schema":"[\"null\",\"shop.Order\"]","references":[{"name":"shop.Order","subject":"order","version":3}]}`,
		"/subjects/order/versions/3": fmt.Sprintf(`{"schema":%q}`, `{"type":"record","name":"shop.Order","fields":[{"name":"v","type":"long"}]}`),
		"/schemas/ids/2":             `{"schemaType":"JSON","schema":"{}"}`,
	}
	var healed atomic.Bool
	var served atomic.Int32
	registry := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		switch user, given, _ := q.BasicAuth(); {
		case user != "ann" || given != password:
			w.WriteHeader(http.StatusUnauthorized)
		case !healed.Load():
			w.WriteHeader(http.StatusServiceUnavailable)
		case replies[q.URL.Path] == "":
			http.Error(w, `{"error_code":40403}`, http.StatusNotFound)
		default:
			served.Add(1)
			_, _ = fmt.Fprint(w, replies[q.URL.Path])
		}
	}))
	t.Cleanup(registry.Close)
	b, l := newBroker(t), newNetworkedLocation(t, loopback)
	options := ", schema.registry.url = '" + registry.URL + "/', schema.registry.username = 'ann', schema.registry.password.secret = 'login', schema.registry.ca.secret = 'ca'"
	l.wantRefusal(b.sourceProgram(options), "secret")
	for name, text := range map[string]string{"login": password, "ca": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: registry.Certificate().Raw}))} {
		l.check(functions.Of(l.service).SetSecret(t.Context(), l.rootCall(), name, text))
	}
	b.produce(0, `{"schema":{},"payload":{"v":1}}`, header+"\x01\x02\x04", header+"\x02"+`{"v":3}`, header+"\x01\x02")
	producer := b.connect(kgo.TransactionalID("other")) // the marker of its commit begins with zeros, like a header
	b.check(producer.BeginTransaction())
	b.check(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Value: []byte(header + "\x01\x02\x08")}).FirstErr())
	l.deploy(b.sourceProgram(options))
	l.awaitStatus("status 503")
	l.awaitMessages("out", "1")
	b.check(producer.EndTransaction(t.Context(), kgo.TryCommit))
	healed.Store(true)
	if l.awaitMessages("out", "1", "2", "3", "4"); int(served.Load()) != len(replies) {
		t.Errorf("%d requests for %d schemas", served.Load(), len(replies))
	}
	b.produce(0, header+"\x09", `{"v":5}`)
	l.awaitStatus("the schema 9, at offset 6")
	l.deploy(b.sourceProgram(options + ", unknown.schemas = 'skip'"))
	l.awaitMessages("out", "1", "2", "3", "4", "5")
	l.awaitMessages("p-faults", "does not match its schema", "does not have it")
}

// The broker holds one request while the sink isolates the refused rows of one batch.
func TestKafkaRefusedRowsAreCheckpointed(t *testing.T) {
	t.Parallel()
	b, l := newBroker(t, kfake.BrokerConfigs(map[string]string{"message.max.bytes": "500"})), newNetworkedLocation(t, loopback)
	l.deploy(b.sinkProgram(", enable.transactions = 'false', compression.type = 'none', partition.no = '0'"))
	var requests atomic.Int32
	reached, resume := make(chan struct{}), make(chan struct{})
	b.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		if requests.Add(1) == 70 {
			close(reached)
			select {
			case <-resume:
			case <-t.Context().Done():
			}
		}
		return nil, nil, false
	})
	before := l.linkRecord("p-k-outbox").Checkpoint
	var rows, keys, faults []string
	for i := range 50 {
		if i%10 == 9 {
			rows, keys = append(rows, fmt.Sprintf(`{"v":%d}`, i)), append(keys, strconv.Itoa(i))
		} else {
			rows, faults = append(rows, fmt.Sprintf(`{"v":%d,"text":"%0600d"}`, i, 0)), append(faults, fmt.Sprintf(`"v":%d`, i))
		}
	}
	l.publish("s", rows...)
	<-reached
	if reflect.DeepEqual(before, l.linkRecord("p-k-outbox").Checkpoint) {
		t.Error("no checkpoint after 70 requests")
	}
	close(resume)
	l.awaitMessages("p-faults", faults...)
	b.wantKeys(keys...)
}
