package pipelinerunner_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/pipelines"
)

func TestSinksOfPipelinesWithLongNames(t *testing.T) {
	t.Parallel()
	var received atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { received.Add(1) }))
	t.Cleanup(server.Close)
	l := newNetworkedLocation(t, loopback)
	for length, placement := range map[int]string{1: "origin", 30: "origin", 47: "one", 48: "key"} {
		_, err := pipelines.Of(l.service).Deploy(t.Context(), l.rootCall(), pipelines.DeployRequest{Name: strings.Repeat("p", length), Active: true,
			Text: fmt.Sprintf(`@App:placement('%s') CREATE STREAM s (x LONG); CREATE SINK out WITH (type = 'http', publisher.url = '%s') (x LONG);
				INSERT INTO out SELECT x FROM s;`, placement, server.URL)})
		l.check(err)
	}
	l.publish("s", `{"x":1}`)
	l.await(func() (any, bool) { return received.Load(), received.Load() == 4 })
}

func TestKafkaLinksOfPipelineWithLongestName(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		name, verbs := strings.Repeat("p", 48), pipelines.Of(l.service)
		_, err := verbs.Deploy(l.t.Context(), l.rootCall(), pipelines.DeployRequest{Name: name, Text: `@App:name('` + name + `') CREATE STREAM s (x LONG);
			CREATE SINK aSinkWithALongName WITH (type = 'kafka', bootstrap.servers = 'broker.invalid:9092', topic = 't') (x LONG); INSERT INTO aSinkWithALongName SELECT x FROM s;`})
		l.check(err)
		l.check(verbs.Drop(l.t.Context(), l.rootCall(), name))
	})
}

func TestFailingSenderShowsInTheStatus(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.deploy(querySink)
		l.check(api.StreamsOf(l.service).Drop(l.t.Context(), l.rootCall(), "p-http"))
		if l.advance(time.Minute); !strings.Contains(l.info().BlockedReason, "p-http") {
			l.t.Errorf("the status is %q", l.info().BlockedReason)
		}
		l.createStream("p-http")
		if l.advance(time.Minute); l.info().BlockedReason != "" {
			l.t.Errorf("the status stays %q", l.info().BlockedReason)
		}
	})
}
