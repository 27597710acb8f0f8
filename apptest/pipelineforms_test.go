package apptest

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestPipelinesAndWhatTheyReach deploys four pipelines at one of two locations: one joins streams, one runs at every location,
// one updates documents on a timer, and one writes to HTTP, MQTT and log sinks.
func TestPipelinesAndWhatTheyReach(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	got, tried := make(chan string, 100), make(chan string, 100)
	var accepting atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.URL.Path == "/former" {
			if tried <- string(body); !accepting.Load() {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			return
		}
		got <- r.Method + " " + r.URL.EscapedPath() + " " + r.Header.Get("X-Kind") + " " + string(body)
	}))
	defer server.Close()
	m := newMesh(t, []string{"SELVEDGE_FUNCTIONS_NETWORKS=127.0.0.0/8"})
	m.files, m.names, m.processes = m.files[:2], m.names[:2], m.processes[:2]
	for i := range m.files {
		m.launch(i)
		m.processes[i].waitReady()
	}
	here, there := at(t, m.port), at(t, m.port+1)
	defer removeSinkWithPendingRequest(t, here, server.URL, &accepting, tried)()
	deployPipelineKinds(t, here, strings.Replace(server.URL, "127.0.0.1", "LocalHost", 1))
	until(t, "the streams are at both locations", func() string {
		if _, err := there.Stream("payments").PublishValue(t.Context(), map[string]any{"id": "nobody's"}); err != nil {
			return err.Error()
		}
		return ""
	})
	_, err := there.Stream("orders").Publish(t.Context(), client.StreamMessage{Value: []byte(`{"id": "a/b", "sum": 7}`)})
	must(t, err)
	_, err = there.Stream("payments").PublishValue(t.Context(), map[string]any{"id": "a/b"})
	must(t, err)
	for stream, want := range map[string]string{"paid": `{"id":"a/b","sum":7}`, "reached-log": `{"prefix":"seen","row":{"id":"a/b"},"sink":"lines"}`} {
		until(t, stream, func() string {
			list, _, err := there.Stream(stream).Read(t.Context(), "earliest", 10, 0)
			if err != nil || len(list) != 1 || string(list[0].Value) != want {
				return fmt.Sprintf("%v, %v", list, err)
			}
			return ""
		})
	}
	if request, want := <-got, `POST /orders/a%2Fb order {"id":"a/b","sum":7}`; request != want {
		t.Errorf("the server got %s, want %s", request, want)
	}
	_, err = there.Stream("orders").Publish(t.Context(), client.StreamMessage{Value: []byte(`{"id": "c", "sum": 1}`)})
	must(t, err)
	until(t, "a message for devices", func() string {
		list, _, err := there.Stream("mqtt").Read(t.Context(), "earliest", 10, 0)
		if err != nil || len(list) != 1 || list[0].Key != "orders-of/c" { // a/b cannot be a level of a topic
			return fmt.Sprintf("%v, %v", list, err)
		}
		return ""
	})
	for i, c := range []*client.Client{here, there} {
		until(t, "copies at "+m.names[i], func() string {
			if n, err := c.Count(t.Context(), "copies"); err != nil || n != 1 { // a/b cannot be a key
				return fmt.Sprint(n, err)
			}
			return ""
		})
	}
	until(t, "three ticks", func() string {
		var n struct{ N int }
		_, err := here.Get(t.Context(), "ticks", "all", &n)
		if err != nil || n.N < 3 {
			return fmt.Sprint(n, err)
		}
		return ""
	})
}

// removeSinkWithPendingRequest removes an HTTP sink from a pipeline while the server still rejects the sink's request. The
// returned function waits until the request is retried nevertheless.
func removeSinkWithPendingRequest(t *testing.T, c *client.Client, server string, accepting *atomic.Bool, tried <-chan string) func() {
	t.Helper()
	const reads = "CREATE STREAM held (id STRING); "
	_, err := c.DeployPipeline(t.Context(), "former", reads+"CREATE SINK web WITH (type = 'http', publisher.url = '"+server+"/former') (id STRING); INSERT INTO web SELECT id FROM held;")
	must(t, err)
	_, err = c.Stream("held").PublishValue(t.Context(), map[string]any{"id": "x"})
	must(t, err)
	<-tried
	_, err = c.DeployPipeline(t.Context(), "former", reads+"INSERT INTO kept SELECT id FROM held;")
	must(t, err)
	accepting.Store(true)
	return func() {
		if body := <-tried; body != `{"id":"x"}` {
			t.Errorf("the server got %s", body)
		}
	}
}

// deployPipelineKinds deploys a program of each kind.
func deployPipelineKinds(t *testing.T, here *client.Client, server string) {
	t.Helper()
	for name, text := range map[string]string{
		"joined": `CREATE STREAM orders (id STRING, sum DOUBLE); CREATE STREAM payments (id STRING);
INSERT INTO paid SELECT o.id AS id, sum FROM orders WINDOW SLIDING_TIME(1 min) AS o JOIN payments WINDOW SLIDING_TIME(1 min) AS p ON o.id == p.id;`,
		"copies": `@App:placement('everywhere') CREATE STREAM orders (id STRING, sum DOUBLE); CREATE TABLE LOCAL copies (_key STRING, sum DOUBLE); INSERT INTO copies SELECT id AS _key, sum FROM orders;`,
		"ticks": `CREATE TRIGGER tick EVERY 1 sec; CREATE TABLE ticks (_key STRING, n LONG);
UPDATE OR INSERT INTO ticks SET n = ticks.n + 1 ON ticks._key == _key SELECT 'all' AS _key, 1 AS n FROM tick;`,
		"reached": fmt.Sprintf(`@App:late('too-late') CREATE STREAM orders (id STRING, sum DOUBLE);
CREATE SINK web WITH (type = 'http', publisher.url = '%s/orders/{{id}}', headers = 'X-Kind: order') (id STRING, sum DOUBLE);
CREATE SINK devices WITH (type = 'mqtt', topic = 'orders-of/{{id}}') (id STRING);
CREATE SINK lines WITH (type = 'log', prefix = 'seen') (id STRING);
INSERT INTO web SELECT id, sum FROM orders; INSERT INTO devices SELECT id FROM orders; INSERT INTO lines SELECT id FROM orders;
INSERT INTO sums SELECT sum(sum) AS sum FROM orders WINDOW TUMBLING_TIME(1 sec);`, server),
	} {
		if _, err := here.DeployPipeline(t.Context(), name, text); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
}
