package settest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/region"
)

// awaitIn is await for a request to one region.
func (s erasureShop) awaitIn(name, request, text string) {
	s.Helper()
	s.Eventually(func() error {
		reply, err := s.Try("fra/a1", "shop", request, region.Header+": "+name)
		if err == nil && !strings.Contains(reply.String(), text) {
			err = fmt.Errorf("%s: want %s in %s", request, text, reply)
		}
		return err
	})
}

func erasureInShard(key string) string {
	shard, _, _ := strings.Cut(key, ":")
	return fmt.Sprintf(`POST /regions/%s/erasures {"subject": %q, "now": true}`, shard, key)
}

func TestReceiptCoversLogLinesWithSharedValues(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newErasureShop(testplanet.New(t, "fra/a1"), "eu")
		s.await(`POST /streams/visits?global=true {"placement": {"by": "_key"}}`)
		const deploy = `PUT /pipelines/streets {"text": "CREATE STREAM visits (street STRING); CREATE SINK lines WITH (type = 'log') (street STRING, n LONG); ` +
			`INSERT INTO lines SELECT street, count() AS n FROM visits WINDOW TUMBLING_LENGTH(11) GROUP BY street;"}`
		s.await(deploy)
		visits := []string{`{"key": "eu:ana", "value": {"street": "Elm Street"}}`, `{"key": "eu:bea", "value": {"street": "Elm Street"}}`}
		for i := range 9 {
			visits = append(visits, fmt.Sprintf(`{"key": "eu:p%d", "value": {"street": "Oak Street"}}`, i))
		}
		s.await("POST /streams/visits/messages [" + strings.Join(visits, ",") + "]")
		const lines = "GET /streams/streets-log/messages?after=earliest"
		s.awaitIn("eu", lines, "Oak Street")
		s.await(erasureOf("eu:ana"), `"complete":true`)
		s.awaitIn("eu", lines, "Elm Street")
		s.await(erasureOf("eu:bea"), `"complete":true`)
		s.Must(s.checkFiles("", "Elm Street", false))

		for i := range 9 {
			s.await(erasureOf(fmt.Sprint("eu:p", i)))
		}
		s.await(erasureOf("eu:p8"), `"complete":false`, "stream streets-log has messages", "drop their pipeline")
		s.await("DELETE /pipelines/streets")
		s.await(deploy)
		for i := range 9 {
			s.await(erasureOf(fmt.Sprint("eu:p", i)), `"complete":true`)
		}
		s.Must(s.checkFiles("", "Oak Street", false))
	})
}

func TestReceiptCoversJoinsWithShards(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newErasureShop(testplanet.New(t, "fra/a1"), "eu")
		s.await(`POST /collection {"name": "users", "placement": {"shardBy": "_key", "shards": 2}}`)
		insert := func(name string) string {
			return field(s.await(fmt.Sprintf(`POST /document/users {"_key": %q, "mail": "%[1]s-joined"}`, name)), "_key").Str()
		}
		deploy := func(name, options string) {
			s.await(fmt.Sprintf(`PUT /pipelines/%s {"text": "%s CREATE STREAM %[1]sIn (user STRING); CREATE TABLE users (_key STRING, mail STRING); `+
				`INSERT INTO joined SELECT u.mail AS mail FROM %[1]sIn AS c JOIN users AS u ON c.user == u._key; `+
				`INSERT INTO %[1]sOut SELECT list:collect(mail) AS mails FROM joined WINDOW TUMBLING_LENGTH(3);"}`, name, options))
		}

		ana := insert("ana")
		insert("bea")
		s.await(`POST /streams/shardedIn?global=true {"placement": {"shardBy": "_key", "shards": 3}}`)
		deploy("sharded", "@App:placement('key')")
		s.await(`POST /streams/shardedIn/messages [{"key": "k", "value": {"user": "ana"}}, {"key": "k", "value": {"user": "bea"}}]`)
		s.await("GET /pipelines/sharded", `"events":2`)
		s.await(erasureInShard(ana), `"complete":true`, "s1of3")
		s.Must(s.checkFiles("", "ana-joined", false))
		s.await(`POST /streams/shardedIn/messages [{"key": "k", "value": {"user": "bea"}}]`)
		s.await("GET /streams/shardedOut/messages?after=earliest", `["bea-joined","bea-joined"]`)

		cem := insert("cem")
		s.await(`POST /streams/globalIn?global=true {}`)
		deploy("global", "")
		s.await(`POST /streams/globalIn/messages [{"value": {"user": "cem"}}]`)
		s.await("GET /pipelines/global", `"events":1`)
		s.await(erasureInShard(cem), `"complete":false`, "pipeline global: ", "drop it and deploy it again")
		s.await("DELETE /pipelines/global")
		deploy("global", "")
		s.await(erasureInShard(cem), `"complete":true`)
		s.Must(s.checkFiles("", "cem-joined", false))

		dan := insert("dan")
		s.await("DELETE /pipelines/global")
		s.await(`PUT /pipelines/mails {"text": "CREATE STREAM globalIn (user STRING); CREATE TABLE users (_key STRING, mail STRING); ` +
			`CREATE SINK lines WITH (type = 'log') (mail STRING); INSERT INTO lines SELECT u.mail AS mail FROM globalIn AS c JOIN users AS u ON c.user == u._key;"}`)
		s.await(`POST /streams/globalIn/messages [{"value": {"user": "dan"}}]`)
		s.await("GET /streams/mails-log/messages?after=earliest", "dan-joined")
		s.await(erasureInShard(dan), `"complete":false`, "the global stream mails-log has messages")
		s.await("DELETE /streams/mails-log?global=true")
		s.await(erasureInShard(dan), `"complete":true`)
		s.Must(s.checkFiles("", "dan-joined", false))
	})
}

// The request's reply stream makes the call a global write, so its result is stored in the parent, at another set.
func TestStoredResultOfAFunctionLosesAnErasedSubject(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		receiver := testnet.NewServer(t, http.NotFoundHandler())
		defer receiver.Close()
		p := testplanet.New(t)
		p.Configure = func(c *node.Config) { c.Functions.Networks = []string{"127.0.0.0/8"} }
		p.Add("fra/a1")
		s := newErasureShop(p, "eu")
		s.Add("fra/b1")
		s.Move("shop.eu", "fra/b")
		s.insert("in-result")
		s.await(`POST /streams/answers?global=true {}`)
		s.await(`PUT /functions/lookup {"hosts": ["` + receiver.Listener.Addr().String() + `"], "code": "export default (_, db) => { const mail = db.get('people', 'eu:in-' + 'result').mail; ` +
			`db.request('` + receiver.URL + `', {body: mail, reply: 'answers'}); return mail }"}`)
		call := func() (string, error) {
			reply, err := s.Try("fra/a1", "shop", "POST /functions/lookup/call {}", "Idempotency-Key: once")
			return reply.String(), err
		}
		for range 2 {
			if reply, err := call(); err != nil || !strings.Contains(reply, "in-result@") {
				t.Fatal(reply, err)
			}
		}
		s.await("GET /streams/answers/messages?after=earliest", `"status":404`)
		s.await(erasureOf("eu:in-result"), `"complete":false`, "the global stream answers has messages")
		s.await("DELETE /streams/answers?global=true")
		s.erase("in-result")
		_, err := call()
		s.WantError(err, "its result was not kept")
	})
}

// The owner deletes the redo log, which the delegate's own store must have applied before it is purged.
func TestDelegatePurgesTheRedoLogOfAMove(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newErasureShop(testplanet.New(t, "fra/a1", "fra/a2"), "eu")
		s.Add("fra/b1")
		s.await(`POST /machines/a2/fabrics {"fabric": "shop.eu"}`)
		s.pauseMove("b", "copying", false)
		s.insert("in-redo-log")
		s.awaitFiles("fra/a", "in-redo-log", true)
		s.erase("in-redo-log")
	})
}
