package pipelinerunner_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
)

// A pipeline's sink can call a saved query, and a source with the same sink.id receives the result rows as replies. A result
// that is too large, or does not consist of objects, goes to the dead-letter stream p-faults. A restart must repeat no reply.
func TestRepliesOfSavedQueries(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.saveQuery("count", `FOR i IN 1..@n RETURN @n == 3 ? i : {i}`)
		l.deploy(`@App:name('p') CREATE STREAM s (n LONG);
@sink(type = 'restql-call', restql.name = 'count', sink.id = 'c') define stream ask (n long);
@source(type = 'restql-call-response', sink.id = 'c', @map(type = 'json')) define stream got (i long);
INSERT INTO ask SELECT n FROM s; INSERT INTO out SELECT i FROM got[i < 3 OR i == 1200];`)
		l.publish("s", `{"n":2}`, `{"n":3}`, `{"n":10001}`, `{"n":1200}`)
		l.advance(time.Second)
		l.stop()
		l.start()
		l.advance(time.Minute)
		l.wantMessages("out", `{"i":1} {"i":2} {"i":1} {"i":2} {"i":1200}`)
		l.awaitMessages("p-faults", "want an object", "too large for a reply")
	})
}

func TestLoopOfRepliesEnds(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.saveQuery("one", `RETURN {n: 1}`)
		l.deploy(`@App:name('p') CREATE STREAM s (n LONG);
CREATE SINK ask WITH (type = 'query-worker', query.worker.name = 'one', sink.id = 'c', ignore.params = 'true') (n LONG);
CREATE SOURCE got WITH (type = 'query-worker', sink.id = 'c') (n LONG);
INSERT INTO ask SELECT n FROM s; INSERT INTO ask SELECT n FROM got;`)
		l.publish("s", `{"n":0}`)
		l.awaitMessages("p-faults", "may form a loop")
	})
}

func TestRepliesOfRequests(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/ann":
			_, _ = fmt.Fprintf(w, `{"address":{"town":"%s %d"}}`, r.Method, r.ContentLength)
		case "/odd":
			_, _ = fmt.Fprint(w, "<html>")
		case "/busy":
			http.Error(w, "later", http.StatusServiceUnavailable)
		default:
			http.NotFound(w, r)
		}
	}))
	defer server.Close()
	l := newNetworkedLocation(t, loopback)
	l.deploy(`@App:name('p') CREATE STREAM s (userName STRING);
CREATE SINK ask WITH (type = 'http-call', method = 'GET', publisher.url = '` + server.URL + `/{{userName}}', sink.id = 'c') (userName STRING);
CREATE SOURCE found WITH (type = 'http-call-response', sink.id = 'c', map.attributes = "userName = 'trp:userName', town = '$.address.town'") (userName STRING, town STRING);
CREATE SOURCE failed WITH (type = 'http-call-response', sink.id = 'c', http.status.code = '5\\d+', map.type = 'text', map.regex.A = '(.*)',
  map.attributes.errorText = 'A[1]', map.attributes.status = 'trp:HTTP_SC') (errorText STRING, status INT);
INSERT INTO ask SELECT * FROM s; INSERT INTO out SELECT * FROM found; INSERT INTO errors SELECT * FROM failed;`)
	l.publish("s", `{"userName":"ann"}`, `{"userName":"odd"}`, `{"userName":"busy"}`, `{"userName":"bob"}`)
	l.awaitMessages("p-faults", "is not JSON", "answered with 404")
	l.awaitMessages("out", `{"town":"GET 0","userName":"ann"}`)
	l.awaitMessages("errors", `{"errorText":"later","status":503}`)
}

// A pipeline queues the calls of its sinks in its outbox, the stream p-http. The test deploys again while the outbox has a row
// and no subscription, as can happen after a network partition. The row must still be sent.
func TestLateOutboxSubscriptionSkipsNoRow(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.createStream("done")
		l.saveQuery("add", `INSERT {v: @v} INTO done`)
		l.stop()
		l.deploy(querySink)
		env := functions.RunnerEnv(l.service, "demo", "_system", l.fabric, l.streams)
		stored, err := env.StoredSubscriptions(pipelinerunner.SubscriptionPrefix + "p:")
		l.check(err)
		l.check(env.DB.Unsubscribe(l.t.Context(), "p-http", stored[0].Name))
		l.start()
		l.publish("s", `{"v":"a"}`)
		l.advance(time.Second)
		l.wantMessages("done", "")
		l.deploy(querySink)
		l.advance(10 * time.Second)
		l.wantMessages("done", `{"v":"a"}`)
	})
}

// A deployment restores a sink while another location removes the subscription of its outbox as unused. No row may be sent twice.
func TestRetiredOutboxRepeatsNoRow(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.createStream("done")
		l.saveQuery("add", `INSERT {v: @v} INTO done`)
		l.deploy(querySink)
		l.publish("s", `{"v":"a"}`)
		l.advance(10 * time.Second)
		l.stop()
		l.deploy(`CREATE STREAM s (v STRING); INSERT INTO out SELECT v FROM s;`)
		l.deploy(querySink)
		env := functions.RunnerEnv(l.service, "demo", "_system", l.fabric, l.streams)
		stored, err := env.StoredSubscriptions(pipelinerunner.SubscriptionPrefix + "p:")
		l.check(err)
		l.check(env.DB.Unsubscribe(l.t.Context(), "p-http", stored[0].Name))
		l.start()
		l.publish("s", `{"v":"b"}`)
		l.advance(time.Minute)
		l.wantMessages("done", `{"v":"a"} {"v":"b"}`)
	})
}
