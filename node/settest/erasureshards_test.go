package settest

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/region"
)

func TestReceiptCoversBareKeys(t *testing.T) {
	t.Parallel()
	s := newErasureShop(newPlanet(t, "fra/a1"), "eu")
	shards := region.Placement{ShardBy: region.KeyField, Shards: 2}
	ana := shards.WholeKeys("ana")[0]
	elsewhere := "ana/0" // a key of hers that the other shard stores
	for i := 1; shards.WholeKeys(elsewhere)[0][:5] == ana[:5]; i++ {
		elsewhere = fmt.Sprint("ana/", i)
	}
	s.await(`POST /streams/chat?global=true {"placement": {"shardBy": "_key", "shards": 2}}`)
	s.await(`POST /collection {"name": "pulse", "placement": {"shardBy": "who", "shards": 2}, "timeseries": {"time": "at", "series": ["who", "tag"], "values": ["v"]}}`)
	s.await(`PUT /pipelines/lists {"text": "CREATE STREAM chat (text STRING, n INT); CREATE SINK lines WITH (type = 'log') (text STRING); ` +
		`INSERT INTO lines SELECT text FROM chat; INSERT INTO lists SELECT list:collect(text) AS texts FROM chat WINDOW TUMBLING_LENGTH(7);"}`)
	s.await(`PUT /functions/remind {"stream": "chat", "attempts": 1, "code": "export default (e, db, {timers}) => { if (e.value.n) throw new Error('no'); timers.after(3600000, e.value.text) }"}`)
	message := func(key, text, n string) string {
		return fmt.Sprintf(`{"key": %q, "value": {"text": %q, "n": %s}}`, key, text, n)
	}
	keys := []string{"ana", elsewhere, ana[:6] + elsewhere}
	list := []string{message("anabel", "kept-text", "0"), message("ana", "secret-fault", `"x"`)}
	for _, key := range keys {
		list = append(list, message(key, "secret-text", "0"))
	}
	s.await("POST /streams/chat/messages [" + strings.Join(list, ",") + "]")
	point := func(who, tag string) string {
		return fmt.Sprintf(`POST /document/pulse {"who": %q, "tag": %q, "at": 1800000000000, "v": 1}`, who, tag)
	}
	for _, who := range append(keys, ana) {
		s.await(point(who, "secret-point"))
	}
	for i := range 4 {
		s.await(point(fmt.Sprint("bea", i), "ana"))
	}
	s.await("GET /streams/chat/messages?after=earliest", `"key":"ana"`)
	s.awaitIn(ana[:5], "GET /streams/remind-faults/messages?after=earliest", "secret-fault")
	s.await("GET /pipelines/lists", `"events":5`)

	s.await(erasureInShard(ana), `"complete":true`)
	s.must(s.checkFiles("", "secret-", false))
	s.await("GET /streams/chat/messages?after=earliest", `"key":"anabel"`)
	s.await(`POST /cursor {"query": "FOR p IN pulse COLLECT WITH COUNT INTO n RETURN n"}`, `"result":[4]`)
	for _, key := range keys {
		for _, request := range []string{"POST /streams/chat/messages [" + message(key, "late", "0") + "]", point(key, "late")} {
			reply, err := s.try("fra/a1", "shop", request)
			if got := fmt.Sprint(reply, err); !strings.Contains(got, "was erased") {
				t.Errorf("%s: got %s", request, got)
			}
		}
	}
	for range 6 {
		s.await("POST /streams/chat/messages [" + message("anabel", "later", "0") + "]")
	}
	s.await("GET /streams/lists/messages?after=earliest", `["kept-text","later",`)
}

func TestReceiptCoversGlobalRequests(t *testing.T) {
	t.Parallel()
	var accepts atomic.Bool
	var accepted atomic.Int32
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/refuse":
			w.WriteHeader(http.StatusForbidden)
		case !accepts.Load():
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			accepted.Add(1)
			_, _ = w.Write([]byte(r.URL.Path))
		}
	}))
	defer receiver.Close()
	p := newPlanet(t)
	p.configure = func(c *node.Config) { c.Functions.Networks = []string{"127.0.0.0/8"} }
	p.add("fra/a1")
	s := newErasureShop(p, "eu")
	s.await(`POST /streams/answers?global=true {}`)
	s.await(`PUT /functions/notify {"hosts": ["` + receiver.Listener.Addr().String() + `"], "code": "export default (a, db) => { db.request('` +
		receiver.URL + `/' + a.path, {reply: a.reply ?? ''}) }"}`)
	s.erase("before-any-request")

	s.await(`POST /functions/notify/call {"path": "in-request"}`)
	s.await(erasureOf("eu:in-request"), `"complete":false`, "function notify: the global stream notify-requests has")
	accepts.Store(true)
	s.erase("in-request")
	if n := accepted.Load(); n != 1 {
		t.Errorf("the receiver has accepted %d requests", n)
	}

	s.await(`POST /streams/answers/messages [{"value": "of the application"}]`)
	s.await(`POST /functions/notify/call {"path": "in-answer", "reply": "answers"}`)
	s.await(erasureOf("eu:in-answer"), `"complete":false`, "function notify: the global stream answers has")
	s.await("GET /streams/answers/messages?after=earliest", "in-answer")
	s.await(`PUT /streams/answers/subscriptions/reader {"after": "earliest", "scope": "global"}`)
	s.await(erasureOf("eu:in-answer"), `"complete":false`, "the global stream answers has")
	s.await("DELETE /streams/answers/subscriptions/reader")
	s.await(`PUT /streams/answers/subscriptions/reader {"scope": "global"}`)
	s.erase("in-answer")
	s.await("GET /streams/answers/messages?after=earliest", "of the application")

	s.await(`POST /functions/notify/call {"path": "refuse?in-fault"}`)
	s.await(erasureOf("eu:in-fault"), `"complete":false`, "the global stream notify-faults has faults")
	s.await("DELETE /streams/notify-faults?global=true")
	s.erase("in-fault")

	s.insert("in-dropped")
	s.await(`POST /functions/notify/call {"path": "in-dropped"}`)
	s.await("DELETE /collection/people")
	s.await("DELETE /regions/eu?force=true")
	s.await(`POST /regions {"name": "eu", "locations": ["fra"], "outside": "forward"}`)
	s.erase("in-dropped")
}
