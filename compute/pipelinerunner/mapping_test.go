package pipelinerunner_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/pipelines"
)

// guideProgram returns a program of a guide as the pipeline p, with address in place of the example hosts.
func guideProgram(t *testing.T, page string, index int, address string) string {
	text, err := os.ReadFile("../../docs/pipelines/" + page)
	if err != nil {
		t.Fatal(err)
	}
	program := asDeployed(programBlock.FindAllStringSubmatch(string(text), -1)[index][1])
	return exampleHost.ReplaceAllString(program, address)
}

func (l *location) publishText(name string, texts ...string) {
	l.t.Helper()
	for _, text := range texts {
		_, err := api.StreamsOf(l.service).Publish(l.t.Context(), l.rootCall(), name, []api.StreamMessage{{Payload: []byte(text)}})
		l.check(err)
	}
}

func TestProgramOfTheGuideToFormats(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(guideProgram(t, "formats.md", 0, ""))
		source, err := pipelines.Of(l.service).HTTPSource(l.rootCall(), "p", "weighings")
		l.check(err)
		messages, err := source.Messages([]byte("A;12\nB \"7\";41,5"))
		l.check(err)
		_, err = api.StreamsOf(l.service).Publish(l.t.Context(), l.rootCall(), source.Stream, messages)
		l.check(err)
		l.advance(time.Second)
		l.wantMessages("notices", `{"text":"B \"7\" is too heavy","tons":41.5}`)
	})
}

func TestStreamsHaveMappings(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.createCollection(api.CollectionRequest{Name: "kept"})
		l.saveQuery("keep", "INSERT {_key: @name} INTO kept")
		l.deploy(`CREATE SOURCE s WITH (map.type = 'csv') (v LONG, w STRING);
CREATE SINK o WITH (map.type = 'text', map.payload = '{{w}}={{v}}') (v LONG, w STRING);
CREATE SINK shown WITH (type = 'log', map.type = 'csv') (v LONG, w STRING);
CREATE SINK q WITH (type = 'query-worker', query.worker.name = 'keep', map.payload = '{"name": "{{w}}-{{v}}"}') (v LONG, w STRING);
INSERT INTO o SELECT * FROM s; INSERT INTO shown SELECT * FROM s[v == 1]; INSERT INTO q SELECT * FROM s;`)
		l.publishText("s", "1,a", "", "x,b", "2,b\n3,c", "w;v\nd;4")
		l.advance(10 * time.Second)
		l.wantMessages("o", "a=1 d=4")
		l.wantMessages("p-log", `{"prefix":"","row":"1,a\n","sink":"shown"}`)
		if got := l.query("FOR k IN kept SORT k._key RETURN k._key"); got != `"a-1","d-4"` {
			t.Errorf("the query has kept %s", got)
		}
		if got := l.messages("p-faults"); len(got) != 2 || !strings.Contains(got[0], "the field v") || !strings.Contains(got[1], "has 2 events") {
			t.Errorf("the faults are %s", got)
		}
	})
}

func TestRequestsAndRecordsHaveMappings(t *testing.T) {
	t.Parallel()
	received := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		received <- r.Header.Get("Content-Type") + " " + string(body)
	}))
	defer server.Close()
	b, l := newBroker(t), newNetworkedLocation(t, loopback)
	l.deploy(b.sinkProgram(", map.type = 'text', map.payload = '<{{text}}>'") +
		"CREATE SINK web WITH (type = 'http', map.type = 'csv', publisher.url = '" + server.URL + "') (v LONG, text STRING); INSERT INTO web SELECT * FROM s;")
	l.publish("s", `{"v":1,"text":"a,b"}`)
	if got := receive(t, received); got != "text/csv; charset=utf-8 1,\"a,b\"\n" {
		t.Errorf("the request is %q", got)
	}
	b.wantKeys("1")
	if got := b.connect(kgo.ConsumeTopics("out")).PollFetches(t.Context()).Records()[0].Value; string(got) != "<a,b>" {
		t.Errorf("the record is %q", got)
	}
}

func receive[T any](t *testing.T, c <-chan T) (v T) {
	t.Helper()
	select {
	case v = <-c:
	case <-time.After(time.Minute):
		t.Fatal("nothing has arrived")
	}
	return v
}
