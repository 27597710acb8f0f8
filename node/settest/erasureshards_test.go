package settest

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
)

func TestReceiptCoversBareKeys(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newErasureShop(testplanet.New(t, "fra/a1"), "eu")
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
		s.Must(s.checkFiles("", "secret-", false))
		s.await("GET /streams/chat/messages?after=earliest", `"key":"anabel"`)
		s.await(`POST /cursor {"query": "FOR p IN pulse COLLECT WITH COUNT INTO n RETURN n"}`, `"result":[4]`)
		for _, key := range keys {
			for _, request := range []string{"POST /streams/chat/messages [" + message(key, "late", "0") + "]", point(key, "late")} {
				reply, err := s.Try("fra/a1", "shop", request)
				if got := fmt.Sprint(reply, err); !strings.Contains(got, "was erased") {
					t.Errorf("%s: got %s", request, got)
				}
			}
		}
		for range 6 {
			s.await("POST /streams/chat/messages [" + message("anabel", "later", "0") + "]")
		}
		s.await("GET /streams/lists/messages?after=earliest", `["kept-text","later",`)
	})
}

func TestReceiptCoversGlobalRequests(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		var accepts atomic.Bool
		var accepted atomic.Int32
		receiver := testnet.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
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
		p := testplanet.New(t)
		p.Configure = func(c *node.Config) { c.Functions.Networks = []string{"127.0.0.0/8"} }
		p.Add("fra/a1")
		s := newErasureShop(p, "eu")
		s.await(`POST /streams/answers?global=true {}`)
		s.await(`PUT /functions/notify {"hosts": ["` + receiver.Listener.Addr().String() + `"], "code": "export default (a, db) => { db.request('` +
			receiver.URL + `/' + a.path, {reply: a.reply ?? ''}) }"}`)
		s.erase("before-any-request")

		s.await(`POST /streams/older?global=true {}`) // it has an answer whose request has left no trace
		s.await(`POST /streams/older/messages [{"key": "` + stream.MessageID(&delivery.Message{Stamp: clock.Stamp{Time: 1 << 50, Origin: 1}}) + `", "value": {"url": "in-request", "status": 200}}]`)
		s.await(`POST /functions/notify/call {"path": "in-request"}`)
		s.await(erasureOf("eu:in-request"), `"complete":false`, "function notify: the global stream notify-requests has", "a receiver that fails")
		accepts.Store(true)
		s.await(erasureOf("eu:in-request"), `"complete":false`, "the global stream older has")
		s.await("PUT /collection/older/truncate")
		s.erase("in-request")
		if n := accepted.Load(); n != 1 {
			t.Errorf("the receiver has accepted %d requests", n)
		}

		s.await(`POST /streams/answers/messages [{"value": "of the application"}]`)
		s.await(`POST /functions/notify/call {"path": "in-answer", "reply": "answers"}`)
		s.await(erasureOf("eu:in-answer"), `"complete":false`, "function notify: the global stream answers has")
		s.await("GET /streams/answers/messages?after=earliest", "in-answer")
		s.await(`PUT /streams/answers/subscriptions/reader {"scope": "global"}`) // it has passed the answer
		s.await(erasureOf("eu:after-reader"), `"complete":false`, "truncate the stream")
		s.await("GET /streams/answers/messages?after=earliest", "in-answer", "of the application")
		s.await("PUT /collection/answers/truncate")
		s.erase("after-reader")
		s.erase("in-answer")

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
	})
}

func TestErasureWaitsForWhatATriggerHasQueuedForAnother(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		var accepts atomic.Bool
		var accepted atomic.Int32
		receiver := testnet.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if !accepts.Load() {
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			accepted.Add(1)
		}))
		defer receiver.Close()
		p := testplanet.New(t)
		p.Configure = func(c *node.Config) { c.Functions.Networks = []string{"127.0.0.0/8"} }
		p.Add("fra/a1")
		s := newErasureShop(p, "eu")
		shards := region.Placement{ShardBy: region.KeyField, Shards: 2}
		var names []string // of one shard
		for i := 0; len(names) < 3; i++ {
			if name := shards.WholeKeys(fmt.Sprint("user", i))[0]; strings.HasPrefix(name, "s1of2:") {
				names = append(names, name)
			}
		}
		ana, bob, eve := names[0], names[1], names[2]
		s.await(`POST /collection {"name": "users", "placement": {"shardBy": "_key", "shards": 2}}`)
		s.await(`POST /document/users {"_key": "` + bob[6:] + `"}`)
		s.await(`POST /streams/chat?global=true {"placement": {"shardBy": "_key", "shards": 2}}`)
		s.await(`PUT /functions/tell {"stream": "chat", "hosts": ["` + receiver.Listener.Addr().String() + `"], "code": "export default (e, db, {timers}) => { db.get('users', '` + bob +
			`'); if (e.value.later) timers.after(3600000, e.value.text); db.request('` + receiver.URL + `/' + e.value.text) }"}`)
		s.await(`POST /streams/chat/messages [{"key": "` + ana[6:] + `", "value": {"text": "secret-text"}}]`)
		s.awaitIn(ana[:5], "GET /streams/tell-requests/messages?after=earliest", bob+"/"+ana)
		s.await(erasureInShard(ana), `"complete":false`, "function tell: an unsent request")
		accepts.Store(true)
		s.await(erasureInShard(ana), `"complete":true`)
		if n := accepted.Load(); n != 1 {
			t.Errorf("the receiver has accepted %d requests", n)
		}

		s.await(`POST /streams/chat/messages [{"key": "` + eve[6:] + `", "value": {"text": "secret-timer", "later": true}}]`)
		s.awaitIn(ana[:5], "GET /streams/tell-requests/messages?after=earliest", "secret-timer")
		s.await(erasureInShard(eve), `"complete":false`, "function tell: a timer")
		s.await("DELETE /functions/tell")
		s.await(erasureInShard(eve), `"complete":true`)
		s.Must(s.checkFiles("", "secret-", false))
	})
}

func TestReceiptCoversWhatLocalStateEmitsLater(t *testing.T) {
	t.Parallel()
	for name, queries := range map[string]string{
		"no runner-up": `INSERT INTO lines SELECT max(text) AS text FROM visits WINDOW TUMBLING_LENGTH(4);`,
		"kept result": `INSERT INTO pairs SELECT max(text) AS text FROM visits WINDOW TUMBLING_LENGTH(2); ` +
			`INSERT INTO lines SELECT max(text) AS text FROM pairs WINDOW TUMBLING_LENGTH(2);`,
	} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				s := newErasureShop(testplanet.New(t, "fra/a1", "lon/a1"), "eu")
				s.await(`POST /regions {"name": "us", "locations": ["fra", "lon"], "outside": "forward"}`)
				s.await(`POST /streams/visits?global=true {"placement": {"by": "_key"}}`)
				s.await(`PUT /pipelines/tops {"text": "@App:state('local') CREATE STREAM visits (text STRING); CREATE SINK lines WITH (type = 'log') (text STRING); ` + queries + `"}`)
				s.Eventually(func() error {
					_, err := s.Try("lon/a1", "shop", "GET /pipelines/tops", region.Header+": us")
					return err
				})
				visit := func(who, text string) {
					s.Eventually(func() error {
						_, err := s.Try("lon/a1", "shop", fmt.Sprintf(`POST /streams/visits/messages [{"key": "us:%s", "value": {"text": %q}}]`, who, text))
						return err
					})
				}
				visit("ana", "secret-text")
				visit("bob", strings.Repeat("b", 17<<10)) // too long for a runner-up
				s.awaitIn("us", "GET /pipelines/tops", `"events":2`)
				s.await(erasureOf("us:ana"), `"complete":false`, "state of pipelines at lon")
				s.Eventually(func() error {
					return replyHas(s.Planet, "lon/a1", "shop", erasureOf("us:ana"), "pipeline tops: its state has")
				})
				visit("cem", "c")
				visit("dan", "d")
				s.await(erasureOf("us:ana"), `"complete":true`)
				s.Must(s.checkFiles("", "secret-", false))
			})
		})
	}
}

func TestErasureInADroppedRegionWaitsForASalvageFileOfTheParent(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		receiver := testnet.NewServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		defer receiver.Close()
		const name = "salvage-demo-shop-g1-1.jsonl"
		log, p := &textWatch{text: name}, testplanet.New(t)
		p.Configure = func(c *node.Config) {
			c.Functions.Networks, c.Logger = []string{"127.0.0.0/8"}, slog.New(slog.NewTextHandler(log, nil))
		}
		p.Add("fra/a1")
		s := newErasureShop(p, "eu")
		s.await(`PUT /functions/notify {"hosts": ["` + receiver.Listener.Addr().String() + `"], "code": "export default (a, db) => { db.request('` + receiver.URL + `/' + a.path) }"}`)
		s.insert("in-file")
		s.await(`POST /functions/notify/call {"path": "in-file"}`)
		s.await("DELETE /collection/people")
		s.await("DELETE /regions/eu?force=true")
		s.await(`POST /regions {"name": "eu", "locations": ["fra"], "outside": "forward"}`)
		file := filepath.Join(s.Find("fra/a1")[0].Config.Data, name)
		s.Must(os.WriteFile(file, []byte("in-file\n"), 0o600))
		s.Eventually(func() error {
			if field(s.await(erasureOf("eu:in-file")), "result", "complete").Bool() {
				t.Fatal("the receipt is complete beside the salvage file")
			}
			if !log.seen.Load() {
				return errors.Join(errors.New("the log does not name the file"), env.Sleep(t.Context(), env.RealClock(), 100*time.Millisecond))
			}
			return nil
		})
		s.Must(os.Remove(file))
		s.erase("in-file")
	})
}

// textWatch notes whether a write has had a text.
type textWatch struct {
	text string
	seen atomic.Bool
}

func (w *textWatch) Write(line []byte) (int, error) {
	if strings.Contains(string(line), w.text) {
		w.seen.Store(true)
	}
	return len(line), nil
}
